package natsembed

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestLeafTimeoutsAllowForSlowLinesUnlessTheyAreSet(t *testing.T) {
	const url = `url: "nats://127.0.0.1:1"`
	for block, want := range map[string]string{
		`remotes: [{` + url + `}]`:                              "0 2m30s 10s 10",
		`ping_interval: "5s", remotes: [{` + url + `, tls {}}]`: "30 2m30s 10s 10",
		`ping_interval: "5s", ping_max: 2, write_deadline: "7s", remotes: [{` + url + `, first_info_timeout: "1s", tls {timeout: 2}}]`: "2 7s 1s 2",
	} {
		path := filepath.Join(t.TempDir(), "nats.conf")
		if err := os.WriteFile(path, []byte("leafnodes {"+block+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		in, err := readIncluded(path)
		if err != nil {
			t.Fatal(err)
		}
		leafs := in.options.LeafNode
		if got := fmt.Sprint(leafs.MaxPingsOut, leafs.WriteDeadline, leafs.Remotes[0].FirstInfoTimeout, leafs.Remotes[0].TLSTimeout); got != want {
			t.Errorf("%s gives %s, want %s", block, got, want)
		}
	}
}
