package beacon

import (
	"os"
	"testing"
)

func TestAClosedBeaconIsNotFoundWhileAChildSharesItsSocket(t *testing.T) {
	node := Traits{Store: t.TempDir(), Monitor: "127.0.0.1:1"}
	b, err := Announce(node)
	if err != nil {
		t.Fatal(err)
	}
	ofChild, err := b.listener.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		t.Fatal(err)
	}
	defer ofChild.Close()
	b.Close()
	if monitor, found := Find(node, []uint32{uint32(os.Getuid())}); found {
		t.Errorf("found the monitor %s", monitor)
	}
}
