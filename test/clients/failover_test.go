package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

const (
	failoverPage   = "failover.md"
	virtualAddress = "10.0.0.10"
)

var voterLine = regexp.MustCompile(`(?m)^\W*n\d .*\bvoter\b`)

// box is a machine of the manual: a network namespace with a node and keepalived.
type box struct {
	name, host string
	place      *servers.Place
	node       *servers.Process
}

// newNamespace returns a network that has no connection with that of the host, and the ID by which ip knows it.
func newNamespace(t *testing.T) (place *servers.Place, id int) {
	place, err := servers.NewPlace(func() error {
		id = syscall.Gettid()
		return syscall.Unshare(syscall.CLONE_NEWNET)
	})
	t.Cleanup(place.End)
	if err != nil {
		t.Skipf("this account gets no network namespace: %v", err)
	}
	return place, id
}

// runAt returns the output of a command line.
func runAt(place *servers.Place, words ...string) (string, error) {
	var out []byte
	err := place.Do(func() (err error) {
		out, err = exec.Command(words[0], words[1:]...).CombinedOutput()
		return err
	})
	if err != nil {
		return "", fmt.Errorf("%v: %w: %s", words, err, out)
	}
	return string(out), nil
}

func ip(t *testing.T, place *servers.Place, lines ...string) (out string) {
	t.Helper()
	for _, line := range lines {
		var err error
		out, err = runAt(place, append([]string{tier.Program(t, "ip", "/usr/sbin/ip")}, strings.Fields(line)...)...)
		must(t, err)
	}
	return out
}

// newSubnet returns three boxes on one switch, and the place of the devices, which has the switch.
func newSubnet(t *testing.T) (devices *servers.Place, boxes []*box) {
	devices, _ = newNamespace(t)
	ip(t, devices, "link add switch type bridge", "address add 10.0.0.100/24 dev switch", "link set switch up")
	for i := 1; i <= 3; i++ {
		place, id := newNamespace(t)
		b := &box{name: fmt.Sprint("n", i), host: fmt.Sprint("10.0.0.", i), place: place}
		ip(t, devices, fmt.Sprintf("link add %s type veth peer name eth0 netns %d", b.name, id), "link set "+b.name+" master switch up")
		ip(t, place, "link set lo up", "address add "+b.host+"/24 dev eth0", "link set eth0 up")
		boxes = append(boxes, b)
	}
	return devices, boxes
}

func (b *box) startNode(t *testing.T, s *site) {
	b.node = s.startAt(t, b.place, b.name+".log", holdfast(), "run", "-c", b.name+"/holdfast.toml", "--store", b.name+"/data")
}

func (b *box) awaitServing(t *testing.T) {
	t.Helper()
	_, err := runAt(b.place, holdfast(), "health", "--wait", "1m")
	must(t, err)
}

func (b *box) startKeepalived(t *testing.T, s *site, program string) {
	paths := strings.NewReplacer("/usr/local/bin/holdfast", holdfast(), "/etc/holdfast", s.path(b.name))
	file := s.path(b.name + "-keepalived.conf")
	must(t, os.WriteFile(file, []byte(paths.Replace(recipe(t, failoverPage, "vrrp_instance"))), 0o600))
	process := s.startAt(t, b.place, b.name+"-keepalived.log", program, "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
		"--use-file", file, "--pid", file+".pid", "--vrrp_pid", file+".vrrp.pid")
	t.Cleanup(func() { process.Stop(servers.Timeout) }) // it ends its child, which writes into the site's directory
}

// awaitHolder waits until exactly one of the boxes has the virtual address.
func awaitHolder(t *testing.T, boxes []*box) *box {
	t.Helper()
	var holders []*box
	wait.Until(t, servers.Timeout, "one box to have the virtual address", func() bool {
		holders = slices.DeleteFunc(slices.Clone(boxes), func(b *box) bool {
			return !strings.Contains(ip(t, b.place, "address show eth0"), virtualAddress+"/")
		})
		return len(holders) == 1
	})
	return holders[0]
}

func TestADeviceKeepsItsSessionAtTheVirtualAddress(t *testing.T) {
	tier.Long(t)
	keepalived, err := filepath.Abs(tier.Program(t, "keepalived", root+".tools/keepalived/usr/sbin/keepalived"))
	must(t, err)
	tier.Program(t, "mosquitto_sub")
	t.Parallel()
	devices, boxes := newSubnet(t)
	without := func(b *box) []*box {
		return slices.DeleteFunc(slices.Clone(boxes), func(other *box) bool { return other == b })
	}

	s := newSite(t)
	s.run(t, recipe(t, devicesPage, "holdfast init")+"holdfast user add device --publish 'sensors.>' --subscribe 'sensors.>'")
	s.replaceIn(t, "site.toml", "[mqtt]\n", "[mqtt]\n"+recipe(t, failoverPage, "hosts ="))
	s.run(t, "holdfast prepare") // the part of deploy that issues certificates
	for _, b := range boxes {
		b.startNode(t, s)
		b.startKeepalived(t, s, keepalived)
	}

	subscribe := strings.TrimSpace(recipe(t, failoverPage, "mosquitto_sub"))
	var sent []string
	publish := func(at *box, text string) {
		t.Helper()
		at.awaitServing(t)
		line := `mosquitto_pub -p 8883 --cafile ca.pem -u device -P "$(cat clients/device.password)" -q 1 -t sensors/door`
		_, err := runAt(devices, s.shell(line+" -h "+at.host+" -m "+text)...)
		must(t, err)
		sent = append(sent, text)
	}
	// The messages are not retained, and the device is away when they are published. So only its session can have them.
	awaitMessages := func() {
		t.Helper()
		wait.For(t, servers.Timeout, "the device to get all messages", func() error {
			printed, _ := os.ReadFile(s.path("received"))                                         // the shell may not have created it yet
			if got := slices.Compact(strings.Fields(string(printed))); !slices.Equal(got, sent) { // QoS 1 may repeat a message
				return fmt.Errorf("it has %q, want %q", got, sent)
			}
			return nil
		})
	}

	wait.For(t, servers.Timeout, "three voters", func() error {
		status, err := runAt(boxes[0].place, holdfast(), "status")
		if len(voterLine.FindAllString(status, -1)) != len(boxes) {
			return fmt.Errorf("the status is %s (%v)", status, err)
		}
		return nil
	})
	onlySubscribe := strings.NewReplacer(virtualAddress, boxes[0].host, "until ", "", "; do sleep 1; done", " -E")
	_, err = runAt(devices, s.shell(onlySubscribe.Replace(subscribe))...)
	must(t, err)
	publish(boxes[0], "first")
	awaitHolder(t, boxes)
	device := s.startAt(t, devices, "device.log", s.shell("exec >received; "+subscribe)...)
	t.Cleanup(func() { _ = syscall.Kill(-device.PID(), syscall.SIGKILL) }) // the loop's child too; it fails only if both have ended
	awaitMessages()

	// The node dies, and keepalived learns of it from holdfast health.
	holder := awaitHolder(t, boxes)
	holder.node.Kill()
	publish(without(holder)[0], "crash")
	awaitMessages()

	holder.startNode(t, s)
	holder.awaitServing(t)

	// The machine loses power, so it closes no connection.
	holder = awaitHolder(t, boxes)
	ip(t, devices, "link set "+holder.name+" down")
	holder.node.Kill()
	publish(without(holder)[0], "blackout")
	awaitMessages()
}
