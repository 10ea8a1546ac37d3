package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

// listedClients is the output of `holdfast clients --json`.
type listedClients struct {
	Clients []struct {
		Account, Protocol, Name, User, Member, Address string
		ConnectionCount                                int `json:"connection_count"`
		Traffic                                        struct {
			In, Out struct {
				Messages, Bytes int
				MessagesPerS    float64 `json:"messages_per_s"`
			}
			LastMessage time.Time `json:"last_message"`
		}
	}
	More    int
	Missing []string
}

func (s *deviceSite) clients(flags ...string) (list listedClients) {
	s.t.Helper()
	out := s.run(0, append([]string{"clients", "--json"}, flags...))
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		s.t.Fatalf("%v in\n%s", err, out)
	}
	return list
}

func (l listedClients) names() (names []string) {
	for _, c := range l.Clients {
		names = append(names, c.Name)
	}
	return names
}

func mqttAddressOf(n *inprocess.Node) string { return strings.Split(n.Member.Include, `"`)[1] }

func (s *deviceSite) program(n *inprocess.Node, user, name string) *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(n.ClientURL(), nats.UserInfo(user, "p"), nats.Name(name), nats.NoReconnect())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(nc.Close)
	return nc
}

// echoClient gets each of its messages back. It has a topic of its own, or a connection that is still closing would get them too.
type echoClient struct {
	echo  func(payload string)
	leave func()
}

func (s *deviceSite) echoClient(n *inprocess.Node, protocol, user, name, topic string) *echoClient {
	if protocol == "mqtt" {
		c := mqttclient.Connect(s.t, mqttAddressOf(n), mqttclient.Options{Version: packet.V5, User: user, Password: "p", ID: name}).Subscribes(0, topic)
		return &echoClient{leave: c.Leaves, echo: func(payload string) {
			c.Publishes(0, topic, payload)
			c.Gets(topic + " " + payload)
		}}
	}
	nc := s.program(n, user, name)
	sub, err := nc.SubscribeSync(topic)
	return &echoClient{leave: nc.Close, echo: func(payload string) {
		if err == nil {
			err = nc.Publish(topic, []byte(payload))
		}
		if err == nil {
			_, err = sub.NextMsg(servers.Timeout)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}}
}

// The rule: any member lists each client at each member with exactly what it has sent and got there, also over reconnects.
func TestClientsAreListedWithWhatTheyHaveSentAndGot(t *testing.T) {
	t.Parallel()
	const seed = 1
	s, random := startDeviceSite(t), rand.New(rand.NewPCG(seed, 0))
	type identity struct{ protocol, user, name string }
	type row struct {
		identity
		member string
	}
	type counts struct{ connections, messages, bytes int }
	type presence struct {
		*echoClient
		row row
	}
	model, present := map[row]*counts{}, map[identity]presence{}
	for step := 1; step <= 240; step++ {
		protocol := []string{"mqtt", "nats"}[random.IntN(2)]
		who := identity{protocol, []string{"plant", "shop"}[random.IntN(2)], fmt.Sprint(protocol, random.IntN(2))}
		switch p, isConnected := present[who]; {
		case !isConnected:
			n := s.cluster[random.IntN(len(s.cluster))]
			p = presence{s.echoClient(n, who.protocol, who.user, who.name, fmt.Sprint("echo-", step)), row{who, n.Member.Name}}
			if model[p.row] == nil {
				model[p.row] = &counts{}
			}
			present[who], model[p.row].connections = p, 1
		case random.IntN(5) == 0:
			p.leave()
			delete(present, who)
			model[p.row].connections = 0
		default:
			size := 1 + random.IntN(300)
			p.echo(strings.Repeat("x", size))
			model[p.row].messages++
			model[p.row].bytes += size
		}
		if step%60 != 0 {
			continue
		}
		want := map[string]bool{}
		for r, c := range model {
			want[fmt.Sprintln(strings.ToUpper(r.user), r.protocol, r.name, r.user, r.member, c.connections,
				c.messages, c.bytes, c.messages, c.bytes, r.protocol == "mqtt" && c.messages > 0)] = true
		}
		wait.For(t, servers.Timeout, "the list", func() error { // a member notices a close a little later
			var got []string
			for _, c := range s.clients("--all").Clients {
				in, out := c.Traffic.In, c.Traffic.Out
				got = append(got, fmt.Sprintln(c.Account, c.Protocol, c.Name, c.User, c.Member, c.ConnectionCount,
					in.Messages, in.Bytes, out.Messages, out.Bytes, !c.Traffic.LastMessage.IsZero()))
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
				return fmt.Errorf("seed %d, step %d: got\n%v\nwant\n%v", seed, step, got, slices.Sorted(maps.Keys(want)))
			}
			return nil
		})
	}
}

func TestClientsAreRankedFilteredAndDisconnected(t *testing.T) {
	t.Parallel()
	s := startDeviceSite(t)
	other := s.cluster.Without(s.Node)[0]
	const oddName = "a\x1b[2J\tb"
	worker, odd := s.program(other, "plant", "worker"), s.program(s.Node, "shop", oddName)
	till := s.connect("shop", mqttclient.Options{ID: "pump-1"})
	pump := s.connect("plant", mqttclient.Options{ID: "pump-1"})
	script := s.program(other, "plant", "zealous")
	go func() {
		for script.Publish("loop", []byte("x")) == nil && script.Flush() == nil {
			time.Sleep(time.Millisecond)
		}
	}()
	wait.Until(t, servers.Timeout, "the rate of the loop", func() bool { return s.clients().Clients[0].Traffic.In.MessagesPerS > 0 })
	if list := s.clients("--limit", "1"); !slices.Equal(list.names(), []string{"zealous"}) || list.More != 4 {
		t.Errorf("the busiest: %+v", list)
	}
	for flags, want := range map[string][]string{
		"--match p?mp-*":                 {"pump-1", "pump-1"},
		"--match pump":                   nil,
		"--user shop":                    {oddName, "pump-1"},
		"--account SHOP --protocol nats": {oddName},
		"--member " + other.Member.Name:  {"zealous", "worker"},
		"--ip 192.0.2.1":                 nil,
	} {
		if got := s.clients(strings.Fields(flags)...).names(); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
	s.run(0, []string{"clients"}, "ACCOUNT", "IN/S", `$'a\033[2J\011b'`)
	for line, text := range map[string]string{"--member n9": "the members are n1, n2, n3", "--account SHIP": "there is no account SHIP"} {
		s.run(1, strings.Fields("clients "+line), text)
	}
	for line, text := range map[string]string{
		"--protocol amqp": "nats or mqtt", "--ip 10.0.0.1:80": "without a port", "--limit -1": "negative", "--interval 0": "more than 0",
		"disconnect --yes": "give a name or a filter", "disconnect --yes --user=": "--user is empty",
	} {
		s.run(2, strings.Fields("clients "+line), text)
	}

	s.run(1, []string{"clients", "disconnect", "pump", "--yes"}, "no such client is connected")
	s.run(1, []string{"clients", "disconnect", "worker"}, "not confirmed")
	s.run(0, []string{"clients", "disconnect", "pump-1", "--account", "SHOP", "--yes"}, "closed connections: 1")
	if err := till.Ends(); err != (mqttclient.Refusal{Reason: packet.AdministrativeAction}) {
		t.Errorf("the device's connection ends with %v", err)
	}
	s.run(0, []string{"clients", "disconnect", "--user", "plant", "--protocol", "nats", "--yes"}, "worker", "closed connections: 2")
	wait.Until(t, servers.Timeout, "the end of the programs", func() bool { return worker.IsClosed() && script.IsClosed() })
	if err := pump.Ping(); err != nil || odd.Flush() != nil {
		t.Errorf("a bystander was disconnected: %v, %v", err, odd.LastError())
	}
	s.run(0, []string{"clients", "--user", "shop"}, "--all also lists 1 client that has left")

	var lost []string
	for _, n := range s.cluster.Without(s.Node) {
		n.Kill()
		lost = append(lost, n.Member.Name)
	}
	s.run(0, []string{"clients"}, `$'a\033`, "no response from "+strings.Join(lost, ", "))
	s.run(1, []string{"clients", "disconnect", "worker", "--yes"}, "may still be connected")
}
