package differential

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
)

// nodes is the size of either shared cluster.
const nodes = 3

// side is one of the two clusters that are compared.
type side struct {
	name      string
	url       string   // of its first server, with the login of the scripts
	addresses []string // for clients, one for each server
	// settler is set for nats-server, except in a fleet.
	settler *settler
	// members are those of a Holdfast cluster, which may change its leader.
	members inprocess.Cluster
}

// term is the highest that a member knows: it rises with every election.
func (s *side) term() (term uint64) {
	for _, n := range s.members {
		term = max(term, n.Status().Term)
	}
	return term
}

// Most tests share these two clusters. reference is nats-server with JetStream, and subject is Holdfast.
var (
	reference = sync.OnceValue(func() *side { return startReference(servers.Shared, nodes, "") })
	subject   = sync.OnceValue(startSharedSubject)
)

func TestMain(m *testing.M) {
	flag.Parse()
	if replaying() {
		must(servers.Shared, recorded.read())
	}
	code := servers.RunTests(m)
	if *record && code == 0 {
		must(servers.Shared, recorded.write())
	}
	os.Exit(code)
}

// startSides starts one server of each kind with a configuration. The scripts log in as the user u with the password p.
func startSides(t *testing.T, settings string) (wanted, got *side) {
	t.Helper()
	return startReference(t, 1, settings), startSubject(t, 1, settings)
}

// startReference starts JetStream on so many servers. Every user in the settings has the password p.
func startReference(owner servers.Owner, size int, settings string) *side {
	owner.Helper()
	description := &servers.Cluster{Name: "reference", Folder: owner.TempDir(), Include: settings}
	must(owner, description.AddMembers(size))
	accounts := map[string]string{}
	all := natsserver.StartCluster(owner, description, func(options *server.Options) {
		for _, user := range options.Users {
			accounts[user.Username] = user.Account.GetName()
		}
	})
	one := newSide(owner, "nats-server", description)
	one.settler = newSettler(owner, all, accounts)
	return one
}

// startSubject starts Holdfast on so many nodes, which include the settings.
func startSubject(owner servers.Owner, size int, settings string) *side {
	owner.Helper()
	members := inprocess.StartCluster(owner, servers.Cluster{Name: "subject", Include: settings}, size)
	one := newSide(owner, "holdfast", members[0].Description)
	one.members = members
	return one
}

// newSide returns when the API of a cluster responds.
func newSide(owner servers.Owner, name string, description *servers.Cluster) *side {
	owner.Helper()
	one := &side{name: name}
	for _, m := range description.Members {
		one.addresses = append(one.addresses, m.Address(servers.ClientPort))
	}
	one.url = "nats://u:p@" + one.addresses[0]
	must(owner, await("the API of "+name+" responds", func() error { return serves(one.url) }))
	return one
}

// serves reports whether the API answers.
func serves(url string) error {
	nc, err := nats.Connect(url)
	if err != nil {
		return err
	}
	defer nc.Close()
	reply, err := nc.Request(server.JSApiAccountInfo, nil, time.Second)
	if err != nil {
		return err
	}
	var answer server.ApiResponse
	if err := json.Unmarshal(reply.Data, &answer); err != nil {
		return err
	}
	return answer.ToError()
}

// timeout is a context that ends by itself.
func timeout(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	time.AfterFunc(d, cancel)
	return ctx
}

// await probes until there is no error.
func await(what string, probe func() error) error {
	if err := wait.Poll(servers.Timeout, probe); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

func must(owner servers.Owner, err error) {
	owner.Helper()
	if err != nil {
		owner.Fatalf("%v", err)
	}
}
