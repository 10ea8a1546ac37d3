package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"holdfast/internal/host/ports"
)

// A member listens on these ports, counted from its first.
const (
	ClientPort = iota
	RoutePort
	MeshPort
	MonitorPort
	portCount
)

// Cluster is who the members are and what they share.
type Cluster struct {
	Name   string // "": Holdfast's default
	Folder string // for what the members share
	// Secret with which Holdfast's nodes talk by TLS; "": none. The nodes of the other
	// targets never do.
	Secret string
	// SecretFile is the path of a secret that the caller has written, in place of Secret.
	SecretFile string
	// WhenMajorityLost is Holdfast's setting of that name; "": its default.
	WhenMajorityLost string
	// Streaming gives Holdfast a [stan] table with the defaults.
	Streaming bool
	// Include is the text of Holdfast's nats.include, and a part of nats-server's configuration; "": none.
	Include string
	// CopyKbit is Holdfast's nats.copy_kbit_per_s; 0: none.
	CopyKbit int
	// Settings are further top-level keys of Holdfast's configuration, and Tables are further tables at its end.
	Settings, Tables string
	// Members is the member list. A server that is configured without one runs alone, and takes no routes.
	Members []*Member
}

// Member is one server of a cluster.
type Member struct {
	Name   string
	Folder string // for its configuration and its log
	Store  string // the folder of what has to survive
	Host   string
	Port   int // the first of its ports

	// DialHost is the host at which the other members reach this one, if that is not Host.
	DialHost string

	// Settings, Tables and Include are added to those of the cluster.
	Settings, Tables, Include string
	// ClusterKeys are further keys of Holdfast's [cluster] table.
	ClusterKeys string

	// MonitorTimeout bounds a request to the member's monitor; 0: 2 s.
	MonitorTimeout time.Duration
	// DialMonitor connects from the member's network namespace, because the monitor hides its texts from others; nil: it is ours.
	DialMonitor func(ctx context.Context, network, address string) (net.Conn, error)
}

// NewMember returns a member on a free loopback address, with a new folder below the cluster's. It is not listed yet.
func (c *Cluster) NewMember(name string) (*Member, error) {
	m := &Member{Name: name, Folder: filepath.Join(c.Folder, name)}
	m.Store = m.Path("store")
	return m, errors.Join(os.Mkdir(m.Folder, 0o755), m.ChooseLoopback())
}

// AddMembers lists so many new members. The first of a cluster is n1.
func (c *Cluster) AddMembers(count int) error {
	for range count {
		m, err := c.NewMember(fmt.Sprintf("n%d", len(c.Members)+1))
		if err != nil {
			return err
		}
		c.Members = append(c.Members, m)
	}
	return nil
}

// Path is the path of a file in the member's folder.
func (m *Member) Path(name string) string { return filepath.Join(m.Folder, name) }

// dialAddress is like Address, for the other members.
func (m *Member) dialAddress(port int) string {
	return net.JoinHostPort(cmp.Or(m.DialHost, m.Host), strconv.Itoa(m.Port+port))
}

// Address is HOST:PORT of one of the member's ports.
func (m *Member) Address(port int) string { return net.JoinHostPort(m.Host, strconv.Itoa(m.Port+port)) }

// URL is where clients connect.
func (m *Member) URL() string { return "nats://" + m.Address(ClientPort) }

// Log is the file that the member's output goes to.
func (m *Member) Log() string { return m.Path("log") }

// ChooseLoopback draws a loopback address (all of 127.0.0.0/8 is) and ports below
// those of outgoing connections, until nobody listens there.
func (m *Member) ChooseLoopback() (err error) {
	m.Host, m.Port, err = freeLoopback(portCount)
	return err
}

// FreeAddress draws HOST:PORT where nobody listens. Nobody will by chance: the port is
// none that the system gives to outgoing connections, or to who asks for any.
func FreeAddress() (string, error) {
	host, port, err := freeLoopback(1)
	return net.JoinHostPort(host, strconv.Itoa(port)), err
}

// Address is FreeAddress for a test, which ends if there is none.
func Address(owner Owner) string {
	owner.Helper()
	address, err := FreeAddress()
	if err != nil {
		owner.Fatalf("%v", err)
	}
	return address
}

// freeLoopback draws an address with so many free ports, from the one returned on.
func freeLoopback(count int) (host string, first int, err error) {
	for range 100 {
		host = fmt.Sprintf("127.%d.%d.%d", 16+rand.IntN(200), rand.IntN(256), 1+rand.IntN(254))
		first = 10_000 + rand.IntN(20_000)
		free := true
		for port := range count {
			free = free && ports.Try(net.JoinHostPort(host, strconv.Itoa(first+port))) == nil
		}
		if free {
			return host, first, nil
		}
	}
	return "", 0, errors.New("no free loopback ports after 100 tries")
}

// StoreBytes returns the size of the files of the member's store, and the disk space that they occupy.
// The two differ for files with holes. Files may disappear during the call.
func (m *Member) StoreBytes() (size, occupied int64, err error) {
	const statBlockBytes = 512
	err = filepath.WalkDir(m.Store, func(path string, entry fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		if err == nil && entry.Type().IsRegular() {
			err = syscall.Lstat(path, &stat)
		}
		size, occupied = size+stat.Size, occupied+stat.Blocks*statBlockBytes
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return size, occupied, err
}
