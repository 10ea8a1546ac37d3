package container

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/test/tier"
)

var dist = flag.String("dist", "", "the directory that `make dist` has filled; without it, the tests are skipped")

const image = "localhost/holdfast"

// archive returns the path of the image in -dist.
func archive(t *testing.T) string {
	if *dist == "" {
		t.Skip("run by make test-dist")
	}
	found, _ := filepath.Glob(filepath.Join(*dist, "holdfast_*_image.tar"))
	if len(found) != 1 {
		t.Fatalf("%s has %d images, want one", *dist, len(found))
	}
	return found[0]
}

// slirp4netns changes nothing in the host's network. Its ports have the forwarder of rootless podman.
// runc also works where cgroups v1 and v2 are mixed. The default limits would need a further capability.
const containersConf = `[containers]
netns = "slirp4netns"
default_ulimits = []
log_driver = "k8s-file"
[network]
network_config_dir = "DIR/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
tmp_dir = "DIR/tmp"
`

const storageConf = `[storage]
driver = "overlay"
graphroot = "DIR/storage"
runroot = "DIR/run"
`

// prelude makes each `podman run` pull nothing, and stay in a cgroup of the test.
const prelude = `podman() {
	if [ "$1" = run ]; then
		shift
		set -- run --pull never --cgroups no-conmon --cgroup-parent "/$CGROUP" "$@"
	fi
	command podman "$@"
}
`

// host is a podman with a storage of its own, and a working directory that has holdfast-image.tar.
type host struct {
	*testing.T
	dir string
}

func newHost(t *testing.T) host {
	path := archive(t)
	for _, program := range []string{"podman", "runc", "slirp4netns"} {
		tier.Program(t, program)
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir, err := os.MkdirTemp("", "holdfast-") // podman refuses a path as long as that of t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	h := host{t, dir}
	t.Cleanup(h.remove)
	h.write("containers.conf", strings.ReplaceAll(containersConf, "DIR", dir))
	h.write("storage.conf", strings.ReplaceAll(storageConf, "DIR", dir))
	h.sh(fmt.Sprintf("ln -s '%s' holdfast-image.tar", path))
	return h
}

func (h host) remove() {
	if h.Failed() {
		h.Log(h.try("podman logs holdfast 2>&1"))
	}
	// A process of podman cleans up after each container, and uses the storage meanwhile.
	h.sh(`podman rm --all --force --time 0
		while grep -qsa "$PWD/[s]torage" /proc/[0-9]*/cmdline; do sleep 0.1; done
		for group in /sys/fs/cgroup/$CGROUP /sys/fs/cgroup/*/$CGROUP; do [ ! -d "$group" ] || rmdir "$group"; done
		! mountpoint -q storage/overlay || umount storage/overlay`)
	if err := os.RemoveAll(h.dir); err != nil {
		h.Error(err)
	}
}

func (h host) write(name, content string) {
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(content), 0o644); err != nil {
		h.Fatal(err)
	}
}

// try runs a script, and returns its standard output. The error has its standard error.
func (h host) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", prelude+script)
	cmd.Dir, cmd.WaitDelay = h.dir, time.Second
	cmd.Env = append(cmd.Environ(), "CGROUP="+filepath.Base(h.dir),
		"CONTAINERS_CONF="+h.dir+"/containers.conf", "CONTAINERS_STORAGE_CONF="+h.dir+"/storage.conf")
	out, err := cmd.Output()
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return string(bytes.TrimSpace(out)), err
}

func (h host) sh(script string) string {
	h.Helper()
	out, err := h.try(script)
	if err != nil {
		h.Fatalf("%s\n%s\n%v", script, out, err)
	}
	return out
}

// shows checks that a script succeeds, and prints the text.
func (h host) shows(script, text string) {
	h.Helper()
	if out := h.sh(script); !strings.Contains(out, text) {
		h.Fatalf("%s does not print %q:\n%s", script, text, out)
	}
}

// fails checks that a script fails, and names the text in its error.
func (h host) fails(script, text string) {
	h.Helper()
	if _, err := h.try(script); err == nil || !strings.Contains(err.Error(), text) {
		h.Errorf("%s: got the error %v, want %q", script, err, text)
	}
}

// start replaces the container "holdfast" without an orderly stop, and waits until it serves.
func (h host) start(flags string) {
	h.Helper()
	h.sh(`podman rm --ignore --force --time 0 holdfast
		podman run -d --name holdfast -p 127.0.0.1::4222 -p 127.0.0.1::1883 -p 127.0.0.1::8222 ` + flags + " " + image + `
		podman exec holdfast holdfast health --wait 30s`)
}

// address returns where a port of the container "holdfast" is published.
func (h host) address(port int) string { return h.sh(fmt.Sprint("podman port holdfast ", port)) }

// block returns the code block of the manual that has the text and follows the heading, with free ports instead of fixed ones.
func (h host) block(heading, text string) string {
	h.Helper()
	page, err := os.ReadFile("../../docs/operate/container.md")
	if err != nil {
		h.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	for _, match := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1) {
		if strings.Contains(match[1], text) {
			return regexp.MustCompile(`-p 127\.0\.0\.1:\d+:`).ReplaceAllString(match[1], "-p 127.0.0.1::")
		}
	}
	h.Fatalf("container.md has no block with %q under %q", text, heading)
	return ""
}
