package beacon

import (
	"os"
	"path/filepath"
	"testing"
)

var self = []uint32{uint32(os.Geteuid())}

// announced starts a beacon. Nothing connects to its addresses, and the cluster's name keeps other tests apart.
func announced(t *testing.T, clients, monitor string) Traits {
	t.Helper()
	node := Traits{File: filepath.Join(t.TempDir(), "holdfast.toml"), Store: t.TempDir(),
		Member: filepath.Dir(t.TempDir()), Cluster: "edge", Clients: clients, Monitor: monitor}
	announce(t, node)
	return node
}

func announce(t *testing.T, node Traits) *Beacon {
	t.Helper()
	b, err := Announce(node)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func TestAFileFindsItsOwnNodeOnly(t *testing.T) {
	const longest = "[fd00:1111:2222:3333:4444:5555:6666:7777]:65535"
	a, b := announced(t, "127.0.0.1:1", "[::]:2"), announced(t, "127.0.0.1:0", longest)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Dir(a.File), link); err != nil {
		t.Fatal(err)
	}
	copied, moved := filepath.Join(t.TempDir(), "holdfast.toml"), t.TempDir()
	for name, c := range map[string]struct {
		wanted  Traits
		monitor string
	}{
		"only the file":            {Traits{File: a.File}, "127.0.0.1:2"},
		"the file through a link":  {Traits{File: filepath.Join(link, "holdfast.toml")}, "127.0.0.1:2"},
		"the file before a store":  {Traits{File: a.File, Store: b.Store, Member: b.Member, Monitor: longest}, "127.0.0.1:2"},
		"a copy on the store":      {Traits{File: copied, Store: b.Store}, longest},
		"a copy on the same port":  {Traits{File: copied, Store: moved, Member: a.Member, Cluster: "edge", Clients: a.Clients}, "127.0.0.1:2"},
		"a copy without includes":  {Traits{File: copied, Member: b.Member, Monitor: longest}, longest},
		"the next file":            {Traits{File: a.File + "2"}, ""},
		"the name alone":           {Traits{File: copied, Store: moved, Member: a.Member, Cluster: "edge", Clients: "127.0.0.1:3"}, ""},
		"the name and a free port": {Traits{File: copied, Store: moved, Member: b.Member, Cluster: "edge", Clients: b.Clients}, ""},
		"another member":           {Traits{File: copied, Member: "other", Cluster: "edge", Clients: a.Clients}, ""},
		"another cluster":          {Traits{File: copied, Member: a.Member, Cluster: "other", Clients: a.Clients}, ""},
		"nothing":                  {Traits{}, ""},
	} {
		if monitor, found := Find(c.wanted, self); monitor != c.monitor || found != (c.monitor != "") {
			t.Errorf("%s: found %q, want %q", name, monitor, c.monitor)
		}
	}
}

func TestOnlyATrustedAccountIsBelieved(t *testing.T) {
	node := announced(t, "127.0.0.1:1", "127.0.0.1:2")
	if monitor, found := Find(node, []uint32{self[0] + 1}); found {
		t.Errorf("found %s", monitor)
	}
}

func TestTwoNodesWithOneFileAreNotGuessed(t *testing.T) {
	first := announced(t, "127.0.0.1:1", "127.0.0.1:2")
	second := announce(t, Traits{File: first.File, Store: t.TempDir(), Monitor: "127.0.0.1:3"})
	if monitor, found := Find(Traits{File: first.File}, self); found {
		t.Errorf("found %s", monitor)
	}
	if monitor, _ := Find(first, self); monitor != first.Monitor {
		t.Errorf("with its store: found %q", monitor)
	}
	second.Close()
	if monitor, _ := Find(Traits{File: first.File}, self); monitor != first.Monitor {
		t.Errorf("after the other's end: found %q", monitor)
	}
}
