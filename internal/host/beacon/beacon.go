// Package beacon lets a command find the monitor of a running node, whatever the node's files say by now.
//
// A running node holds a socket in Linux's abstract namespace. The socket's name has the monitor's address, and a short
// hash of each of the node's [Traits]:
//
//	@holdfast/FILE/STORE/MEMBER/CLUSTER/CLIENTS/127.0.0.1:8222
//
// The kernel lists these names to every account of the network namespace, which is also the reach of a loopback
// monitor. It removes a name when the process ends, so none is ever stale. A beacon needs no writable directory, and
// systemd's sandbox does not hide it. The socket carries no data, so a command also finds a node that hangs.
//
// Any account can take any name. So [Find] asks the kernel who listens, and believes only the accounts that its
// caller trusts.
package beacon

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/internal/host/ports"
)

const prefix = "@holdfast/"

// Traits tell the nodes of one machine apart. An empty trait is unknown, and matches nothing.
type Traits struct {
	File    string // the configuration file
	Store   string // the store's directory
	Member  string
	Cluster string
	Clients string // nats.listen, as HOST:PORT
	Monitor string // as HOST:PORT
}

// digest is a Traits in which all values but Monitor are hashes.
type digest Traits

func (t Traits) digest() digest {
	d := digest{Member: hash(t.Member), Cluster: hash(t.Cluster), Store: hash(identify(t.Store)), Monitor: t.Monitor}
	// An editor replaces the file, so only its directory keeps its identity.
	if directory := identify(filepath.Dir(t.File)); t.File != "" && directory != "" {
		d.File = hash(directory + "/" + filepath.Base(t.File))
	}
	if !strings.HasSuffix(t.Clients, ":0") { // any number of nodes may ask for a free port
		d.Clients = hash(t.Clients)
	}
	return d
}

// identify returns "" for a directory that does not exist. The path alone would confuse two containers that share a
// network, and the inode alone would confuse a directory with a removed one.
func identify(directory string) string {
	var info syscall.Stat_t
	if syscall.Stat(directory, &info) != nil {
		return ""
	}
	absolute, _ := filepath.Abs(directory) // it fails only without a working directory
	resolved, _ := filepath.EvalSymlinks(absolute)
	return fmt.Sprint(info.Dev, ":", info.Ino, ":", resolved)
}

// hash has eight characters, because a socket's name has at most 107.
func hash(value string) string {
	if value == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(value))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

func (d digest) socket() string {
	return prefix + strings.Join([]string{d.File, d.Store, d.Member, d.Cluster, d.Clients, d.Monitor}, "/")
}

// Beacon announces one node.
type Beacon struct{ listener net.Listener }

// Announce makes a node known until Close. Traits.Monitor must be the IP address and the port that its monitor has got.
func Announce(node Traits) (*Beacon, error) {
	listener, err := net.Listen("unix", node.digest().socket())
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := listener.Accept() // a full backlog would turn Find away
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				time.Sleep(acceptPause)
				continue
			}
			conn.Close()
		}
	}()
	return &Beacon{ports.FreeOnClose(listener)}, nil
}

// acceptPause keeps a process that is out of descriptors from spinning.
const acceptPause = time.Second

// Close ends the announcement. It does nothing for a nil Beacon.
func (b *Beacon) Close() {
	if b != nil {
		b.listener.Close()
	}
}

// Find returns the address at which this machine reaches the monitor of the node that a configuration is meant for. That
// is the node that runs with the same file, or else on the same store, or else the same member on one of the same
// ports. The node must run under one of the trusted user IDs. If two nodes fit equally well, neither is found.
func Find(wanted Traits, trusted []uint32) (monitor string, found bool) {
	want := wanted.digest()
	nodes := slices.DeleteFunc(running(), func(node digest) bool {
		return want.fit(node) == 0 || !node.runsAsOneOf(trusted)
	})
	slices.SortFunc(nodes, func(a, b digest) int { return cmp.Compare(want.fit(b), want.fit(a)) })
	isTie := len(nodes) > 1 && want.fit(nodes[0]) == want.fit(nodes[1])
	if len(nodes) == 0 || isTie {
		return "", false
	}
	return nodes[0].local(), true
}

// Announces reports whether a node of any account claims to have its monitor at an address of this machine.
func Announces(monitor string) bool {
	return slices.ContainsFunc(running(), func(node digest) bool { return node.local() == monitor })
}

// fit says how well a node fits the wanted traits. Each rule outweighs all later ones, and 0 means another node.
func (d digest) fit(node digest) (score int) {
	same := func(a, b string) bool { return a != "" && a == b }
	// A name alone says little, because every node has the same one by default. But two nodes cannot share a port, so a
	// file with the name and a port of a node is an edited copy of that node's file.
	sameMember := same(d.Member, node.Member) && (d.Cluster == "" || d.Cluster == node.Cluster)
	samePort := same(d.Clients, node.Clients) || same(d.Monitor, node.Monitor)
	isCopy := node.File != "" && sameMember && samePort
	for _, holds := range []bool{same(d.File, node.File), same(d.Store, node.Store), isCopy} {
		score *= 2
		if holds {
			score++
		}
	}
	return score
}

// running lists the beacons of this network namespace. Without /proc there are none.
func running() (nodes []digest) {
	table, _ := os.ReadFile("/proc/thread-self/net/unix")
	for line := range strings.Lines(string(table)) {
		_, name, isBeacon := strings.Cut(strings.TrimSpace(line), " "+prefix)
		parts := strings.Split(name, "/")
		if !isBeacon || len(parts) != 6 {
			continue
		}
		node := digest{File: parts[0], Store: parts[1], Member: parts[2], Cluster: parts[3], Clients: parts[4], Monitor: parts[5]}
		// An accepted connection has the name of its listener.
		if _, err := netip.ParseAddrPort(node.Monitor); err == nil && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// runsAsOneOf does not wait for the node: the kernel completes the connection by itself.
func (d digest) runsAsOneOf(accounts []uint32) bool {
	socket, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(socket)
	if syscall.Connect(socket, &syscall.SockaddrUnix{Name: d.socket()}) != nil {
		return false
	}
	peer, err := syscall.GetsockoptUcred(socket, syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	return err == nil && slices.Contains(accounts, peer.Uid)
}

// local returns the address at which this machine reaches the monitor.
func (d digest) local() string {
	address := netip.MustParseAddrPort(d.Monitor) // running has checked it
	if address.Addr().IsUnspecified() {           // Go listens on both IP versions for every wildcard address
		return fmt.Sprint("127.0.0.1:", address.Port())
	}
	return d.Monitor
}
