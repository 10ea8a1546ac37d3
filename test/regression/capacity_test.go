package regression

import (
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/testcert"
	"holdfast/test/tier"
)

var limitMiB = flag.Int64("limit-mib", 64, "the memory limit under which the capacities are compared")

// tolerancePercent allows for the steps in which a load grows, and for the moment at which a node notices its shortage.
// Together they move a count by up to 2 %, or by one step.
const tolerancePercent = 5

// load is one kind of thing that fills a node's memory budget.
type load struct {
	name string
	setup
	step int
	add  func(n *limitedNode, first, count int) error
}

// setup is what a node and its devices have beyond the defaults.
type setup struct {
	hasLeafPort, hasTLS, hasRights bool
	filterEnd                      string
}

var loads = []load{
	{name: "clean devices with 1 filter", step: 1, add: addDevices(false, 1)},
	{name: "devices with 10 filters", step: 1, add: addDevices(true, 10)},
	{name: "devices with 10 filters beside a leaf port", setup: setup{hasLeafPort: true}, step: 1, add: addDevices(true, 10)},
	{name: "clean devices with TLS", setup: setup{hasTLS: true}, step: 1, add: addDevices(false, 1)},
	{name: "clean devices with rights", setup: setup{hasRights: true}, step: 1, add: addDevices(false, 1)},
	{name: "devices with 10 filters that end in #", setup: setup{filterEnd: "/#"}, step: 1, add: addDevices(true, 10)},
	{name: "devices with 50 filters", step: 1, add: addDevices(true, 50)},
	{name: "filters", step: 20, add: (*limitedNode).addFilters},
	{name: "keys", step: 100, add: (*limitedNode).addKeys},
	{name: "consumers", step: 10, add: (*limitedNode).addConsumers},
}

func requireOwnMounts(t *testing.T) {
	if err := exec.Command("unshare", "-r", "-m", "true").Run(); err != nil {
		t.Skipf("this machine does not let a process have mounts of its own: %v", err)
	}
}

func TestAsMuchFitsIntoAMemoryLimitAsBefore(t *testing.T) {
	tier.Long(t)
	requireOwnMounts(t)
	older, newer := build(t, *previous), build(t, *next)
	v := newVerdict(t, inCapacity)
	for _, l := range loads {
		t.Run(l.name, func(t *testing.T) {
			var was, is int
			t.Run("previous", func(t *testing.T) { was = l.measure(t, older) })
			t.Run("next", func(t *testing.T) { is = l.measure(t, newer) })
			t.Logf("%d MiB held %d %s, and hold %d", *limitMiB, was, l.name, is)
			if is*100 >= was*(100-tolerancePercent) {
				return
			}
			percent := fmt.Sprint(is * 100 / was)
			f := fact{l.name, "percent"}
			v.noteShown(f, percent)
			if !v.explains(f, percent) {
				t.Errorf("the capacity has fallen to %s %%", percent)
			}
		})
	}
	v.checkAllShown()
}

// measure returns how many things a new node takes, until it refuses one of them or the message of a bystander.
func (l load) measure(t *testing.T, binary string) int {
	n := startLimitedNode(t, binary, l.setup)
	for count := 0; ; count += l.step {
		err := l.add(n, count, l.step)
		if err == nil {
			_, err = n.js.Publish("bystander", nil)
		}
		if count > 0 && isLackOfMemory(err) {
			return count
		}
		check(t, err)
	}
}

func isLackOfMemory(err error) bool {
	const insufficientResources, insufficientMemory = 10023, 10028
	if refusal, ok := errors.AsType[*nats.APIError](err); ok {
		return refusal.ErrorCode == insufficientResources || refusal.ErrorCode == insufficientMemory
	}
	return errors.Is(err, mqttclient.Refusal{Reason: packet.QuotaExceeded})
}

// limitedNode believes in a memory limit that the kernel does not enforce.
type limitedNode struct {
	t         *testing.T
	scene     *scene
	js        nats.JetStreamContext
	address   string           // for devices
	device    *mqttclient.Conn // the newest
	login     mqttclient.Options
	filterEnd string
}

func startLimitedNode(t *testing.T, binary string, with setup) *limitedNode {
	words := servers.UnderMemoryLimit(*limitMiB<<20, binary)
	s := &scene{site: newEmptySite(t, words[0], 1)}
	node := s.nodes[0]
	node.Arguments = append(words[1:], node.Arguments...)
	n := &limitedNode{t: t, scene: s, address: s.mqtt[node], login: mqttclient.Options{Version: packet.V5}, filterEnd: with.filterEnd}
	if with.hasLeafPort {
		s.cluster.Include = servers.HubInclude(servers.Address(t), "")
	}
	if with.hasTLS {
		n.secure(node)
	}
	if with.hasRights {
		s.cluster.Include = `no_auth_user: admin, authorization { users = [{user: admin}, {user: device, password: password, permissions: {subscribe: "plant.>"}}] }` + "\n"
		n.login.User, n.login.Password = "device", password
	}
	s.start()

	// Without its limit, the node would fill the machine.
	check(t, s.persist(func() error {
		var status struct {
			Budget int64 `json:"memory_budget_bytes"`
		}
		err := node.Get("/status", &status)
		if err == nil && (status.Budget == 0 || status.Budget > *limitMiB<<20) {
			return fmt.Errorf("a budget of %d bytes does not follow from the limit", status.Budget)
		}
		return err
	}))

	n.js = jetStream(t, s.connect())
	_, err := n.js.AddStream(&nats.StreamConfig{Name: "bystander"})
	check(t, err)
	_, err = n.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "keys"})
	check(t, err)
	return n
}

// secure gives the MQTT port TLS.
func (n *limitedNode) secure(node *servers.Node) {
	authority := testcert.NewAuthority(n.t)
	authority.Issue(2, 1)
	node.Include = fmt.Sprintf("mqtt { listen: %q, tls { cert_file: %q, key_file: %q } }\n", n.address, authority.Files.Cert, authority.Files.Key)
	config := testcert.Trusting(n.t, authority.Files.CA)
	config.ServerName = "n1"
	n.login.Dial = func(address string) (net.Conn, error) { return tls.Dial("tcp", address, config) }
}

func (n *limitedNode) connectDevice(number int, isPersistent bool) error {
	n.login.ID, n.login.Persistent = fmt.Sprint("device", number), isPersistent
	device, err := mqttclient.Dial(n.address, n.login)
	if err != nil {
		return err
	}
	n.t.Cleanup(device.Close)
	n.device = device
	return nil
}

func (n *limitedNode) subscribe(first, count int) error {
	var filters []string
	for i := range count {
		filters = append(filters, fmt.Sprintf("plant/%06d/set%s", first+i, n.filterEnd))
	}
	return n.device.Subscribe(1, filters...)
}

// addDevices adds one device in each step. The devices stay connected, and share no filter.
func addDevices(isPersistent bool, filters int) func(*limitedNode, int, int) error {
	return func(n *limitedNode, number, _ int) error {
		if err := n.connectDevice(number, isPersistent); err != nil {
			return err
		}
		return n.subscribe(number*filters, filters)
	}
}

func (n *limitedNode) addFilters(first, count int) error {
	const perDevice = 5000 // below the limit of one client
	if first%perDevice == 0 {
		if err := n.connectDevice(first, true); err != nil {
			return err
		}
	}
	return n.subscribe(first, count)
}

func (n *limitedNode) addKeys(first, count int) error {
	return concurrently(count, func(i int) error {
		_, err := n.js.Publish(fmt.Sprintf("$KV.keys.%019d", first+i), []byte("value"))
		return err
	})
}

func (n *limitedNode) addConsumers(first, count int) error {
	const perStream = 500 // below the limit of one stream
	stream := fmt.Sprint("stream", first/perStream)
	if first%perStream == 0 {
		if _, err := n.js.AddStream(&nats.StreamConfig{Name: stream}); err != nil {
			return err
		}
	}
	return concurrently(count, func(i int) error {
		_, err := n.js.AddConsumer(stream, &nats.ConsumerConfig{Durable: fmt.Sprint("consumer", first+i), AckPolicy: nats.AckExplicitPolicy})
		return err
	})
}

// concurrently lets requests share their commits.
func concurrently(count int, request func(i int) error) error {
	results := make(chan error)
	for i := range count {
		go func() { results <- request(i) }()
	}
	var errs []error
	for range count {
		errs = append(errs, <-results)
	}
	return errors.Join(errs...)
}
