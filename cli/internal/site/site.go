package site

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/host/sitepath"
	"holdfast/node/config"
)

// The names in a site's directory and in those of its members.
const (
	SharedFile     = sitepath.SharedFile
	ConfigFile     = "holdfast.toml"
	SecretFile     = "cluster.secret"
	NATSFile       = "nats.conf"
	AuthorityFile  = "ca.pem"
	CertFile       = "nats.pem"
	KeyFile        = "nats.key"
	AuthorityDir   = "authority"
	ClientsDir     = "clients"
	HubFile        = "hub.toml"    // the invitation of this site
	InvitationsDir = "invitations" // those that this hub has written
	HistoryFile    = "deployments.txt"
	KnownHostsFile = "known_hosts" // of the machines, for ssh through the uplink
)

// ErrNoSite means that a directory has neither site.toml nor the directory of a member.
var ErrNoSite = errors.New("not the directory of a site; run the command where `holdfast init` has written its files, or name that directory with --dir")

// Site is a site's directory as it was when it was opened.
type Site struct {
	Dir     string
	Cluster string   // its name
	Members []Member // in the order of site.toml, or else by their directories
	// Secure is true if the directory has site.toml. One from plain init has not.
	Secure bool
}

// Member is a member of a site.
type Member struct {
	Name    string
	Host    string // of its mesh address, without brackets
	SSH     string // its destination in SSHFile, or ""
	Dir     string // below Site.Dir; it may be missing until the plan is performed
	Leaving bool   // its entry has leaving = true

	mesh string
}

// ConfigFile returns the path of the member's holdfast.toml.
func (m Member) ConfigFile() string { return filepath.Join(m.Dir, ConfigFile) }

// AtSource returns a problem of the member's configuration with the paths of the shared files in place of their links.
// The problem is then the same for every member.
func (m Member) AtSource(p config.Problem) config.Problem {
	entries, _ := os.ReadDir(m.Dir)
	for _, entry := range entries {
		link := m.path(entry.Name())
		if target, _ := os.Readlink(link); target == filepath.Join("..", entry.Name()) {
			p.File, p.Text = strings.ReplaceAll(p.File, link, m.path(target)), strings.ReplaceAll(p.Text, link, m.path(target))
		}
	}
	return p
}

// Open reads the member list of a site, and changes nothing. The error is ErrNoSite, or names a file and a line.
func Open(dir string) (*Site, error) {
	s, err := open(dir)
	if err != nil {
		return nil, Explain(dir, err)
	}
	return s, s.addSSH()
}

func open(dir string) (*Site, error) {
	s := &Site{Dir: dir}
	cfg, err := config.PeekMembers(s.path(SharedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return openPlain(dir)
	}
	if err != nil {
		return nil, err
	}
	s.Cluster, s.Secure = cfg.Cluster.Name, true
	for _, entry := range cfg.Cluster.Members {
		if err := CheckDirectoryName(entry.Name); err != nil {
			return nil, fmt.Errorf("%s: member %q: %w", s.path(SharedFile), entry.Name, err)
		}
		s.Members = append(s.Members, memberOf(entry, s.path(entry.Name)))
	}
	return s, nil
}

// openPlain takes each subdirectory for a member whose holdfast.toml lists that member.
func openPlain(dir string) (*Site, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	s := &Site{Dir: dir}
	for _, entry := range entries {
		file := s.path(entry.Name(), ConfigFile)
		if !sitepath.Exists(file) {
			continue
		}
		cfg, err := config.PeekMembers(file)
		if err != nil {
			return nil, err
		}
		own := slices.IndexFunc(cfg.Cluster.Members, func(m config.Member) bool { return m.Name == cfg.Name })
		twin := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == cfg.Name })
		switch {
		case own < 0:
			continue
		case twin >= 0:
			return nil, fmt.Errorf("%s and %s are both for member %q; move one of them away", s.Members[twin].ConfigFile(), file, cfg.Name)
		case len(s.Members) > 0 && cfg.Cluster.Name != s.Cluster:
			return nil, fmt.Errorf("%s is for cluster %q, and %s for cluster %q; give each cluster a directory of its own",
				s.Members[0].ConfigFile(), s.Cluster, file, cfg.Cluster.Name)
		}
		s.Cluster = cfg.Cluster.Name
		s.Members = append(s.Members, memberOf(cfg.Cluster.Members[own], filepath.Dir(file)))
	}
	if len(s.Members) == 0 {
		return nil, fmt.Errorf("%s: %w", dir, ErrNoSite)
	}
	return s, nil
}

func memberOf(entry config.Member, dir string) Member {
	host, _, _ := net.SplitHostPort(entry.Mesh)
	return Member{Name: entry.Name, Host: host, Dir: dir, Leaving: entry.Leaving, mesh: entry.Mesh}
}

// CheckDirectoryName refuses a member whose directory would be one that must stay on the workstation.
func CheckDirectoryName(name string) error {
	if slices.Contains(secretDirectories(), strings.ToLower(name)) {
		return errors.New("the site keeps its own files in a directory of that name; choose another name")
	}
	return nil
}

func (s *Site) path(names ...string) string { return filepath.Join(s.Dir, filepath.Join(names...)) }
