package differential

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
	"holdfast/test/slowline"
)

// examples returns the fenced blocks of a language in the page on leaf nodes.
func examples(t *testing.T, language string, count int) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/leafnodes.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(page, -1) {
		blocks = append(blocks, string(found[1]))
	}
	if len(blocks) != count {
		t.Fatalf("docs/operate/leafnodes.md has %d blocks of %s, want %d", len(blocks), language, count)
	}
	return blocks
}

// exampleStreams returns the page's definitions as requests: READINGS, ALL, COMMANDS and its mirror.
func exampleStreams(t *testing.T) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "definitions.toml")
	must(t, os.WriteFile(file, []byte(strings.Join(examples(t, "toml", 3)[:2], "")), 0o600))
	cfg, err := config.PeekDefinitions(file)
	if err != nil {
		t.Fatal(err)
	}
	all := cfg.Definitions()
	return []string{all[0].Config, all[2].Config, all[3].Config, all[1].Config}
}

// station is a hub or a site.
type station struct {
	addresses []string          // for clients, one for each server
	members   inprocess.Cluster // nil for nats-server
	uplinks   []*slowline.Line  // of a site, one for each server
}

// fleet is the hub and the two sites of docs/operate/leafnodes.md. Its side is a client of the hub.
type fleet struct {
	side              *side
	hub, north, south *station
}

// startStation starts a hub or a site with one server for each configuration.
type startStation func(t *testing.T, settings ...string) *station

// startFleet starts the servers with the page's configurations. north has that many servers.
func startFleet(t *testing.T, name string, startHub, startSite startStation, north int) *fleet {
	t.Helper()
	files, leafs := examples(t, "hcl", 2), servers.Address(t)
	// A site that learned the address of the hub would dial it past its line.
	f := &fleet{hub: startHub(t, strings.Replace(files[0], `"0.0.0.0:7522"`, fmt.Sprintf("%q, no_advertise: true", leafs), 1))}
	site := func(name string, size int) *station {
		var lines []*slowline.Line
		var settings []string
		for i := range size {
			lines = append(lines, slowline.Start(t, leafs))
			settings = append(settings, strings.NewReplacer("north", name, "hub.example.com:7522", lines[i].Address()).Replace(files[1]))
		}
		p := startSite(t, settings...)
		p.uplinks = lines
		return p
	}
	f.north, f.south = site("north", north), site("south", 1)
	f.side = &side{name: name, url: "nats://office:office-password@" + f.hub.addresses[0], members: f.north.members}
	nc, err := nats.Connect(f.side.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	for _, domain := range []string{"hub", "north", "south"} {
		if err := await(name+": the hub reaches "+domain, func() error {
			_, err := nc.Request("$JS."+domain+".API.INFO", nil, time.Second)
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// startNATSStation starts one nats-server.
func startNATSStation(t *testing.T, settings ...string) *station {
	t.Helper()
	s := natsserver.Start(t, settings[0], func(options *server.Options) {
		options.Host, options.Port, options.StoreDir = "", 0, "" // in place of the page's
	})
	return &station{addresses: []string{s.Addr().String()}}
}

// startHoldfastStation starts a cluster in which every name is the default.
func startHoldfastStation(t *testing.T, settings ...string) *station {
	t.Helper()
	p := &station{members: inprocess.NewCluster(t, servers.Cluster{}, len(settings))}
	for i, n := range p.members {
		n.Member.Include = settings[i]
		p.addresses = append(p.addresses, n.Member.Address(servers.ClientPort))
	}
	p.members.Configure()
	p.members.Start()
	return p
}
