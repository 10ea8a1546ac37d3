package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/s3server"
	"holdfast/test/slowline"
)

const (
	siteDiskMB   = 128
	siteLineKbit = 512
	siteLineTrip = 100 * time.Millisecond
	bucketURL    = "s3://" + s3server.Bucket + "/north"
	hubStream    = "ALL"
	mqttPort     = ":8883"
	// initPort is the client port that init chooses, and initStore its store.
	initPort  = 4222
	initStore = `"/var/lib/holdfast"`
)

// definitions end site.toml, whose last table is the stream that the hub collects. The duplicate windows outlast any
// event, so a publisher may always send again.
const definitions = `duplicate_window = "1000d"
compression = "s2"
[[stream]]
name = "WORK"
subjects = ["work.>"]
retention = "workqueue"
duplicate_window = "1000d"
[[stream.consumer]]
name = "workers"
ack_wait = "2s"
max_deliver = 3
metadata = { "holdfast.dead_letter" = "dead.work" }
[[stream]]
name = "DEAD"
subjects = ["dead.>"]
max_age = "2d"
[[bucket]]
name = "settings"
`

var siteUsers = []string{
	"sensor --publish ledger.>,work.>,events.>,alerts.> --write-buckets settings",
	"worker --consume WORK/workers",
	"display --read-buckets settings",
	"device --publish readings.>",
	"plant --publish gauges.>,state.> --subscribe gauges.>,state.>",
}

// site is a cluster as `holdfast init --secure` sets it up, with its hub and its bucket. It needs the sandbox.
type site struct {
	*cluster
	program string // of the workstation
	inRAM   bool   // the stores end with the power

	hub    *cluster // of one node
	line   *slowline.Line
	bucket *bucketProxy
	clocks map[*node]*clock
	// archiveDisks lacks the disks that cannot be filled.
	archiveDisks map[*node]*image

	cleanups []func()
}

// directory returns a path in a site's directory, as the workstation has it.
func (c *cluster) directory(names ...string) string {
	return filepath.Join(c.Folder, "workstation", filepath.Join(names...))
}

// start sets everything up and runs it. The caller must call close in any case.
func (s *site) start(ctx context.Context) error {
	if err := s.startBucket(ctx); err != nil {
		return err
	}
	if err := s.initHub(ctx); err != nil {
		return err
	}
	if err := s.initSite(ctx); err != nil {
		return err
	}
	s.clocks = map[*node]*clock{}
	for _, n := range s.everyNode() {
		if err := s.install(n); err != nil {
			return err
		}
	}
	return errors.Join(s.hub.waitWhole(ctx, wholeTime), s.waitWhole(ctx, wholeTime))
}

func (s *site) close() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

func (s *site) atClose(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

func (s *site) everyNode() []*node { return slices.Concat(s.hub.nodes, s.nodes) }

func (s *site) startBucket(ctx context.Context) error {
	address, err := servers.FreeAddress()
	if err != nil {
		return err
	}
	minio, err := s3server.RunMinIO(ctx, filepath.Join(s.Folder, "s3"), address)
	s.atClose(minio.Kill)
	if err != nil {
		return err
	}
	s.bucket, err = openBucketProxy(address)
	if err == nil {
		s.atClose(func() { s.bucket.server.Close() })
	}
	return err
}

// initHub writes the hub's directory, and an invitation that leads through the slow line.
func (s *site) initHub(ctx context.Context) (err error) {
	const sitePort = bridgeAddress + ":7522"
	s.line, err = slowline.Open(bridgeAddress, sitePort, siteLineKbit, siteLineTrip)
	if err != nil {
		return err
	}
	s.atClose(s.line.Close)
	m := &servers.Member{Name: "h1", Folder: filepath.Join(s.Folder, "hub", "h1"), Host: bridgeAddress}
	m.Store = m.Path("store")
	s.hub = &cluster{target: s.target, programs: s.programs}
	s.hub.Folder, s.hub.Members = filepath.Dir(m.Folder), []*servers.Member{m}
	s.hub.nodes = []*node{{Member: m, cluster: s.hub, place: servers.Here()}}
	return errors.Join(
		os.MkdirAll(m.Folder, 0o755),
		s.atWorkstation(ctx, s.hub, "init --secure --cluster hub h1="+bridgeAddress),
		edit(s.hub.directory("site.toml"), "#[[stream]]", fmt.Sprintf("[[stream]]\nname = %q\n#", hubStream)),
		s.atWorkstation(ctx, s.hub, "invite north --collect "+ledgerStream+":"+hubStream+":ledger.>"),
		edit(s.hub.directory("invitations", "north.toml"), sitePort, s.line.Address()))
}

// initSite writes the site's directory, and gives each machine a disk for its archive.
func (s *site) initSite(ctx context.Context) error {
	line := fmt.Sprintf("init --secure --hub %s --archive /archive --archive %s --s3-endpoint %s --s3-path-style --s3-keys %s",
		s.hub.directory("invitations", "north.toml"), bucketURL, s.bucket.url, filepath.Join(s.Folder, "s3", s3server.KeysFile))
	if s.inRAM {
		line += fmt.Sprintf(" --ram-disk %dMB", siteDiskMB)
	}
	s.archiveDisks = map[*node]*image{}
	var fstab string
	var errs []error
	for _, n := range s.nodes {
		line += " " + n.Name + "=" + n.Host
		fstab += fmt.Sprintf("%s %s none bind,nofail\n", n.archiveDisk(), n.archiveMount())
		errs = append(errs, s.fitArchiveDisk(n))
		if d, inRAM := n.disk.(*ramDisk); inRAM {
			d.size = siteDiskMB << 20
			errs = append(errs, d.empty())
		}
	}
	// Only the sandbox sees this table.
	table := filepath.Join(s.Folder, "fstab")
	errs = append(errs, os.WriteFile(table, []byte(fstab), 0o644), syscall.Mount(table, "/etc/fstab", "", syscall.MS_BIND, ""))
	s.atClose(func() { _ = syscall.Unmount("/etc/fstab", syscall.MNT_DETACH) })

	file := s.directory("site.toml")
	errs = append(errs, s.atWorkstation(ctx, s.cluster, line),
		edit(file, `dir = "/archive"`, "dir = \"mnt/archive\"\ninterval = \"1s\""),
		edit(file, "\n[nats]", "scrub_interval = \"2s\"\nfindings_after = \"1s\"\n\n[nats]"),
		edit(file, "subjects = [\"ledger.>\"]\n", "subjects = [\"ledger.>\"]\n"+definitions))
	if s.cloud != nil {
		errs = append(errs, edit(file, definitions, definitions+s.cloud.table))
	}
	for _, user := range siteUsers {
		errs = append(errs, s.atWorkstation(ctx, s.cluster, "user add "+user))
	}
	mqtt := fmt.Sprintf("mqtt { listen: \"0.0.0.0%s\", tls { cert_file: nats.pem, key_file: nats.key } }\n", mqttPort)
	return errors.Join(append(errs, edit(s.directory("nats.conf"), "accounts {", mqtt+"accounts {"))...)
}

// install gives a machine its files and its clock, and starts its node.
func (s *site) install(n *node) (err error) {
	s.clocks[n], err = newClock(n.Folder)
	if err != nil {
		return err
	}
	n.Port, n.build = initPort, len(s.programs)-1 // the older build, if there is one
	n.args = []string{"run", "--config", servers.ConfigFile, "--monitor", n.Address(servers.MonitorPort)}
	if err := edit(n.cluster.directory(n.Name, servers.ConfigFile), initStore, fmt.Sprintf("%q", n.Store)); err != nil {
		return err
	}
	if err := n.copyFiles(); err != nil {
		return err
	}
	s.atClose(n.kill)
	return n.start()
}

// copyFiles copies the shared files of the site's directory and the member's own, as by-hand.md says.
func (n *node) copyFiles() error {
	shared, _ := filepath.Glob(n.cluster.directory("*.*")) // the pattern is valid
	own, _ := filepath.Glob(n.cluster.directory(n.Name, "*"))
	for _, file := range slices.Concat(shared, own) {
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(n.Path(filepath.Base(file)), text, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// deploy makes an edit in site.toml, and lets every member reload it.
func (s *site) deploy(old, replacement string) error {
	err := edit(s.directory("site.toml"), old, replacement)
	for _, n := range s.nodes {
		err = errors.Join(err, n.copyFiles(), n.current().Signal(syscall.SIGHUP))
	}
	return err
}

// edit replaces the first occurrence of a text in a file.
func edit(file, old, replacement string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if !strings.Contains(string(text), old) {
		return fmt.Errorf("%s has no %q", file, old)
	}
	return os.WriteFile(file, []byte(strings.Replace(string(text), old, replacement, 1)), 0o600)
}

// atWorkstation runs a command line of holdfast in the directory of a site or a hub.
func (s *site) atWorkstation(ctx context.Context, c *cluster, line string) error {
	if err := os.MkdirAll(c.directory(), 0o755); err != nil {
		return err
	}
	_, err := s.holdfast(ctx, servers.Here(), c.directory(), strings.Fields(line)...)
	return err
}

// holdfast runs a command, and returns its standard output. An error has its standard error.
func (s *site) holdfast(ctx context.Context, place *servers.Place, directory string, words ...string) (out []byte, err error) {
	command := exec.CommandContext(ctx, s.program, words...)
	var said strings.Builder
	command.Dir, command.Stderr = directory, &said
	err = place.Do(func() (err error) {
		out, err = command.Output()
		return err
	})
	if err != nil {
		err = fmt.Errorf("holdfast %s: %w: %s", strings.Join(words, " "), err, said.String())
	}
	return out, err
}

func (c *cluster) password(user string) (string, error) {
	text, err := os.ReadFile(c.directory("clients", user+".password"))
	return strings.TrimSpace(string(text)), err
}

// login connects as a user to a node of the site or the hub, until the site closes.
func (s *site) login(n *node, user string) (jetstream.JetStream, error) {
	password, err := n.cluster.password(user)
	if err != nil {
		return nil, err
	}
	nc, err := connect(n, nats.RootCAs(n.cluster.directory("ca.pem")), nats.UserInfo(user, password),
		nats.CustomInboxPrefix("_REPLY."+user), nats.IgnoreAuthErrorAbort())
	if err != nil {
		return nil, err
	}
	s.atClose(nc.Close)
	return jetstream.New(nc, jetstream.WithDefaultTimeout(callTime))
}

// pass lets time go by on all machines, whether they run or not. A start takes no hours, and would run into its timeout, so
// a node that is starting may finish first.
func (s *site) pass(d time.Duration) {
	for n := range s.clocks {
		_ = patiently(context.Background(), n.hasStarted) // the next check finds a node that does not start
	}
	for _, c := range s.clocks {
		c.pass(d)
	}
}

// hasStarted returns an error while the node's process is starting.
func (n *node) hasStarted() error {
	log, err := os.ReadFile(n.Log())
	_, latest, _ := strings.CutLast(string(log), servers.StartLine)
	if err == nil && n.current().Running() && !strings.Contains(latest, "msg=started") {
		err = fmt.Errorf("%s is starting", n.Name)
	}
	return err
}
