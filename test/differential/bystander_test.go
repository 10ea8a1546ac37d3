package differential

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

var bystander = flag.String("bystander", "", "with -short: give Holdfast an MQTT session for #, which is absent or connected")

// The scripts are tests, so only another process can play them again. It needs no JetStream, because it has the recording.
func TestScriptsBesideAnMQTTSession(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var scripts recording
	must(t, scripts.read())
	tests := map[string]bool{}
	for name := range scripts.Tests {
		test, _, _ := strings.Cut(name, "/")
		tests[test] = true
	}
	pattern := "^(" + strings.Join(slices.Sorted(maps.Keys(tests)), "|") + ")$"
	self, err := os.Executable()
	must(t, err)
	for _, state := range []string{"absent", "connected"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			args := []string{"-test.short", "-test.timeout=5m", "-test.run=" + pattern, "-bystander=" + state}
			output, err := exec.CommandContext(t.Context(), self, args...).CombinedOutput()
			if err != nil {
				t.Errorf("go test ./test/differential -short -bystander=%s: %v\n%s", state, err, output)
			}
		})
	}
}

// responseTopics has those of the requests that the connected bystander has got.
var responseTopics sync.Map

// startSharedSubject starts the Holdfast cluster that most tests share.
func startSharedSubject() *side {
	if *bystander == "" {
		return startSubject(servers.Shared, nodes, "")
	}
	return startBeside(servers.Shared, nodes, *bystander)
}

// startBeside starts Holdfast with a session for # at its last node. The state is "absent" or "connected".
func startBeside(owner servers.Owner, size int, state string) *side {
	members := inprocess.NewCluster(owner, servers.Cluster{Name: "subject"}, size)
	var address string
	for _, n := range members {
		address = servers.Address(owner)
		n.Member.Include = fmt.Sprintf("mqtt { listen: %q }", address)
	}
	members.Configure()
	members.Start()
	one := newSide(owner, "holdfast", members[0].Description)
	one.members = members
	device := mqttclient.Connect(owner, address, mqttclient.Options{Version: packet.V5, ID: "laptop", Persistent: true}).Subscribes(1, "#")
	unheard := "$SRV.PING"
	if state == "absent" {
		device.Leaves()
		unheard = "nobody"
	} else {
		go noteRequests(device)
	}
	must(owner, await("the session is no responder", func() error { return lacksResponders(one.url, unheard) }))
	return one
}

func lacksResponders(url, subject string) error {
	nc, err := nats.Connect(url)
	if err != nil {
		return err
	}
	defer nc.Close()
	_, err = nc.Request(subject, nil, probeLimit)
	if !errors.Is(err, nats.ErrNoResponders) {
		return fmt.Errorf("a request gets %v", err)
	}
	return nil
}

func noteRequests(device *mqttclient.Client) {
	for {
		m, err := device.Receive()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil:
			return
		case m.Properties != nil:
			responseTopics.Store(m.Properties.ResponseTopic, true)
		}
	}
}

// The recording has no script that depends on the absence of a subscriber.
func TestNobodyListensBesideAnMQTTSession(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, state := range []string{"absent", "connected"} {
		t.Run(state, func(t *testing.T) {
			compareOn(t, reference(), startBeside(t, 1, state), func(s *session) {
				aClientThatIsGone(s)
				for _, prefix := range []string{"nobody.", "_INBOX.", "$SRV.PING.", "$KV.missing."} {
					s.note("a request below "+prefix, s.requestOfNobody(prefix+s.name))
				}
			})
		})
	}
}

// requestOfNobody counts a request as one without responders if it has no response, and the bystander has really got it.
func (s *session) requestOfNobody(subject string) error {
	m := nats.NewMsg(subject)
	m.Reply = nats.NewInbox()
	responses, err := s.nc.SubscribeSync(m.Reply)
	s.must(err)
	s.must(s.nc.PublishMsg(m))
	wait.Reached(answerLimit, func() bool {
		_, err = responses.NextMsg(probeLimit)
		_, hasArrived := responseTopics.Load(strings.ReplaceAll(m.Reply, ".", "/"))
		if hasArrived && errors.Is(err, nats.ErrTimeout) {
			err = nats.ErrNoResponders
		}
		return !errors.Is(err, nats.ErrTimeout)
	})
	return err
}
