// Package container runs the image of `make dist` with podman, as docs/operate/container.md says.
package container

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

const load = "podman load -i holdfast-image.tar"

func TestTheDataOutlivesItsContainer(t *testing.T) {
	h := newHost(t)
	h.sh(h.block("Start", "podman load"))
	h.sh("podman healthcheck run holdfast")
	h.shows("grep Uid /proc/$(podman inspect --type container -f '{{.State.Pid}}' holdfast)/status", "65532\t65532\t65532\t65532")
	h.addStream()
	device := mqttclient.Options{ID: "reader", Persistent: true}
	mqttclient.Connect(t, h.address(1883), device).Subscribes(1, "readings/#").Leaves()

	// Each round publishes to one container, and reads from the next.
	var sequence uint64
	survives := func(change string, replace func()) {
		t.Log(change)
		sequence++
		if _, err := h.jetStream().Publish("orders.new", []byte(change)); err != nil {
			t.Fatal(err)
		}
		mqttclient.Connect(t, h.address(1883), mqttclient.Options{ID: "sensor"}).Publishes(1, "readings/1", change)
		replace()
		if message, err := h.jetStream().GetMsg("ORDERS", sequence); err != nil || string(message.Data) != change {
			t.Fatalf("message %d: %v, error %v", sequence, message, err)
		}
		reader := mqttclient.Connect(t, h.address(1883), device)
		reader.Gets("readings/1 " + change)
		reader.Leaves()
		h.shows("podman exec holdfast holdfast status", "Serving, with 1 warning\nWARNING: anybody on the network can connect")
	}
	survives("an orderly stop", func() {
		h.sh("podman stop holdfast") // it kills the node after ten seconds
		h.shows("podman inspect --type container -f 'exit {{.State.ExitCode}}' holdfast", "exit 0")
		h.shows("podman logs holdfast 2>&1", "msg=stopped")
		h.sh(h.block("Replace the container", "podman rm"))
	})
	survives("a kill, another host name and address, less memory and a read-only root", func() {
		h.sh("podman kill holdfast")
		h.start("-v holdfast:/var/lib --hostname other --network slirp4netns:cidr=10.0.9.0/24 --memory 256m " +
			"--read-only --read-only-tmpfs=false --cap-drop all")
		h.shows("podman exec holdfast holdfast status", "budget of 32 MiB")
		h.sh("podman exec holdfast holdfast reload")
	})
	survives("an own configuration", func() {
		h.write("holdfast.toml", h.block("Use your own configuration", "[nats]"))
		h.sh(h.block("Use your own configuration", "podman run"))
	})
	survives("a move of the volume to a directory of another user", func() {
		h.sh(`podman stop holdfast
			cp -a "$(podman volume inspect -f '{{.Mountpoint}}' holdfast)" moved
			chown -R 1234:1234 moved`)
		h.start(`-v "$PWD/moved:/var/lib" --user 1234:1234`)
	})
	h.sh(h.block("Run commands", "backup"))
	h.shows("head -c 8 holdfast.backup", "HFBACKUP")
}

func TestOnlyCommandsInTheContainerAreTheOperator(t *testing.T) {
	h := newHost(t)
	h.sh(load)
	for _, flags := range []string{
		"",         // the forwarder has the container's own address, and is root
		"--user 0", // it also has the node's account
		"--network slirp4netns:port_handler=slirp4netns", // the gateway's address, as with Docker
	} {
		h.start(flags)
		monitor := "http://" + h.address(8222)
		for path, want := range map[string]int{"/": 200, "/healthz": 200, "/metrics": 200, "/losses": 403, "/backup": 403, "/debug/pprof/": 403} {
			response, err := http.Get(monitor + path)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(response.Body)
			response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("with the flags %q, GET %s gives %d, want %d: %.80q", flags, path, response.StatusCode, want, body)
			}
		}
		h.sh("podman exec holdfast holdfast losses")
	}
}

func TestAStoreThatCannotLastIsExplained(t *testing.T) {
	h := newHost(t)
	h.sh(load + "; install -d -o 1234 foreign")
	h.fails(`podman run --rm -v "$PWD/foreign:/var/lib" `+image, "the container runs as uid 65532")
	h.fails("podman run --rm --image-volume ignore --read-only "+image, "mount a volume there, without :ro")
	h.start("--image-volume ignore")
	h.shows("podman exec holdfast holdfast status", "overlayfs holds the store")

	h.start("-v holdfast:/var/lib")
	h.fails("podman run --rm -v holdfast:/var/lib "+image, "in use")
	h.sh("podman healthcheck run holdfast")
}

// skopeo reads the archive by its OCI index, and by the manifest.json of Docker's classic store.
func TestEachArchitectureHasItsBinary(t *testing.T) {
	path, skopeo := archive(t), tier.Program(t, "skopeo")
	binaries, _ := filepath.Glob(filepath.Join(*dist, "holdfast_*_linux_a??64"))
	if len(binaries) == 0 {
		t.Fatalf("%s has no binary", *dist)
	}
	for _, binary := range binaries {
		arch := binary[strings.LastIndex(binary, "_")+1:]
		for _, source := range []string{"oci-archive:" + path, fmt.Sprintf("docker-archive:%s:%s:latest-%s", path, image, arch)} {
			dir := t.TempDir()
			if out, err := exec.Command(skopeo, "--override-arch", arch, "copy", source, "dir:"+dir).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", source, err, out)
			}
			var manifest struct{ Layers []struct{ Digest string } }
			text, _ := os.ReadFile(filepath.Join(dir, "manifest.json"))
			if err := json.Unmarshal(text, &manifest); err != nil || len(manifest.Layers) != 1 {
				t.Fatalf("%s: error %v in the manifest %s", source, err, text)
			}
			layer := strings.TrimPrefix(manifest.Layers[0].Digest, "sha256:")
			compare := exec.Command("sh", "-exc", `tar -xf "$0"; cmp usr/local/bin/holdfast "$1"
				[ "$(grep -c 'BEGIN CERTIFICATE' etc/ssl/certs/ca-certificates.crt)" -gt 50 ]`, layer, binary)
			compare.Dir = dir
			if out, err := compare.CombinedOutput(); err != nil {
				t.Errorf("%s for %s: %v\n%s", source, arch, err, out)
			}
		}
	}
}

// jetStream connects from outside the container.
func (h host) jetStream() nats.JetStreamContext {
	h.Helper()
	conn, err := nats.Connect(h.address(4222), nats.NoReconnect(), nats.Timeout(30*time.Second))
	if err != nil {
		h.Fatal(err)
	}
	h.Cleanup(conn.Close)
	if learned := conn.DiscoveredServers(); len(learned) > 0 {
		h.Fatalf("the client has learned addresses that it cannot reach: %v", learned)
	}
	js, err := conn.JetStream(nats.MaxWait(30 * time.Second))
	if err != nil {
		h.Fatal(err)
	}
	return js
}

func (h host) addStream() {
	if _, err := h.jetStream().AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}); err != nil {
		h.Fatal(err)
	}
}
