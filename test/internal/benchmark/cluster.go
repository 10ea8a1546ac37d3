package benchmark

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"time"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
	"holdfast/test/slowdisk"
)

// Cluster is the nodes of one system, on loopback and with empty stores.
type Cluster struct {
	servers.Cluster
	Target   *servers.Target
	Program  string
	Size     int
	SyncTime time.Duration         // is added to each sync; see package slowdisk
	MQTT     bool                  // gives each node an address for MQTT
	Edit     func(*servers.Member) // may change each member before it is configured
	Keep     bool                  // the stores and logs outlast the scope

	// Create sets the rest. Whoever ends a node on purpose and for good sets its Process to nil.
	Nodes         []*servers.Node
	Slow          *slowdisk.Disks // nil without SyncTime
	mqttAddresses map[*servers.Member]string
}

// Mosquitto is a broker with persistence, and with the length of Holdfast's queues. The cluster's Settings are further lines of its configuration.
var Mosquitto = &servers.Target{
	Name: "mosquitto", Title: "Mosquitto",
	Configure: func(c *servers.Cluster, m *servers.Member) ([]string, error) {
		const common = "user %s\nlistener %d %s\nallow_anonymous true\nset_tcp_nodelay true\nmax_queued_messages 100000\n" +
			"persistence true\npersistence_location %s/\n"
		file, text := m.Path("mosquitto.conf"), fmt.Sprintf(common, must.Get(user.Current()).Username, m.Port, m.Host, m.Store)+c.Settings
		return []string{"-c", file}, errors.Join(os.MkdirAll(m.Store, 0o700), os.WriteFile(file, []byte(text), 0o600))
	},
}

// SavesEachChange are the settings with which [Mosquitto] writes its file after each change.
const SavesEachChange = "autosave_on_changes true\nautosave_interval 1\n"

// RecordingStream is the setting that gives Holdfast a stream which records its senders. No load uses its subjects.
const RecordingStream = `stream = [{ name = "RECORDING", subjects = ["recording.>"], metadata = { "holdfast.record_sender" = "true" } }]` + "\n"

// Create configures the nodes in a new directory below parent. Nothing runs yet. The end of the scope kills the nodes.
func (c *Cluster) Create(s *Scope, parent string) {
	if c.Keep {
		c.Folder = must.Get(os.MkdirTemp(parent, "holdfast-bench-"))
	} else {
		c.Folder = s.TempDir(parent)
	}
	if c.SyncTime > 0 {
		c.Slow = must.Get(slowdisk.New(c.SyncTime))
		s.Cleanup(c.Slow.Close)
	}
	c.mqttAddresses = map[*servers.Member]string{}
	c.Nodes = must.Get(c.OnLoopback(&servers.Target{Configure: c.configure}, c.Program, c.Size))
	s.Cleanup(c.Kill)
}

func (c *Cluster) configure(description *servers.Cluster, m *servers.Member) ([]string, error) {
	if c.Target == Mosquitto {
		c.mqttAddresses[m] = m.Address(servers.ClientPort)
	} else if c.MQTT {
		c.mqttAddresses[m] = must.Get(servers.FreeAddress())
		m.Include = fmt.Sprintf("mqtt { listen: %q }\n", c.MQTTAddress(m))
	}
	if c.Edit != nil {
		c.Edit(m)
	}
	return c.Target.Configure(description, m)
}

// MQTTAddress is HOST:PORT of a member's listener for MQTT.
func (c *Cluster) MQTTAddress(m *servers.Member) string { return c.mqttAddresses[m] }

// Start starts all nodes, and does not wait until they serve.
func (c *Cluster) Start() { c.StartAs(c.Program) }

// StartAs is Start with another command in place of the program.
func (c *Cluster) StartAs(command ...string) {
	place := servers.Here()
	if c.Slow != nil {
		place = c.Slow.Place
	}
	for _, n := range c.Nodes {
		n.Process = must.Get(place.Start(n.Folder, n.Log(), slices.Concat(command, n.Arguments)...))
	}
}

// Kill ends all nodes as a crash would.
func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Process.Kill()
	}
}

// Dead names the nodes whose processes have ended, with the end of their logs.
func (c *Cluster) Dead() (err error) {
	for _, n := range c.Nodes {
		if n.Process != nil {
			err = errors.Join(err, n.Ended())
		}
	}
	return err
}

// Await repeats a probe of the nodes until it succeeds. It fails after the limit, or as soon as a node is dead.
func (c *Cluster) Await(ctx context.Context, limit, pause time.Duration, probe func() error) {
	err := servers.Await(ctx, limit, pause, func() error {
		must.Do(c.Dead())
		return probe()
	})
	must.Do(c.Dead())
	if err != nil {
		must.Fail("%w\nthe log of %s ends:\n%s", err, c.Nodes[0].Name, c.Nodes[0].LastLines(10))
	}
}

// Named is the node of that name, or nil.
func (c *Cluster) Named(name string) *servers.Node {
	if i := slices.IndexFunc(c.Nodes, func(n *servers.Node) bool { return n.Name == name }); i >= 0 {
		return c.Nodes[i]
	}
	return nil
}

// Except returns all other nodes.
func (c *Cluster) Except(n *servers.Node) []*servers.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(other *servers.Node) bool { return other == n })
}

// LeaderFirst moves Holdfast's leader to the front of Nodes.
func (c *Cluster) LeaderFirst() {
	if leader := c.Named(must.Get(c.Nodes[0].Status()).Leader); leader != nil {
		c.Nodes = append([]*servers.Node{leader}, c.Except(leader)...)
	}
}
