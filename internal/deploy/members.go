package deploy

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/deploy/plan"
	"holdfast/mesh/transport"
)

// backupSuffix ends the name of a file's previous version, as editors have it too.
const backupSuffix = "~"

// directory is the site on the workstation.
type directory struct {
	path    string
	members []*plan.Member
}

func openSite(dir string) (*directory, error) {
	s := &directory{path: dir}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		own := filepath.Join(dir, entry.Name())
		if _, err := os.Stat(filepath.Join(own, "holdfast.toml")); err != nil {
			continue
		}
		member, err := readMember(own)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(s.members, func(m *plan.Member) bool { return m.Host == member.Host }); i >= 0 {
			return nil, fmt.Errorf("%s and %s have the same machine, %s, and the service runs one node on each", s.members[i].Name, member.Name, member.Host)
		}
		s.members = append(s.members, member)
	}
	return s, nil
}

func (s *directory) describeWork() string { return "" }
func (s *directory) doWork() error        { return nil }

func readMember(dir string) (*plan.Member, error) {
	cfg, err := peekConfig(dir)
	if err != nil {
		return nil, err
	}
	member := &plan.Member{Name: cfg.Name, Config: summarize(cfg, dir), Files: plan.Files{}}
	for _, entry := range cfg.Cluster.Members {
		if entry.Name != cfg.Name {
			continue
		}
		if transport.Loopback(entry.Mesh) {
			return nil, fmt.Errorf("member %s has a loopback address; start it with `holdfast run`, or give it the address of its machine", cfg.Name)
		}
		member.Host, _, _ = net.SplitHostPort(entry.Mesh)
		member.Leaving = entry.Leaving
	}
	if record, err := os.ReadFile(filepath.Join(dir, plan.RecordName)); err == nil {
		_ = json.Unmarshal(record, &member.Last) // without it, less is known about an unreachable machine
	}
	return member, readFiles(dir, plan.ConfigDirectory, member.Files)
}

// readFiles adds the files below dir, and follows links. It leaves out hidden files and previous versions.
func readFiles(dir, onMachine string, files plan.Files) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := entry.Name()
		if strings.HasPrefix(name, ".") || strings.HasSuffix(name, backupSuffix) {
			continue
		}
		file := filepath.Join(dir, name)
		info, err := os.Stat(file)
		switch {
		case err != nil:
		case info.IsDir():
			err = readFiles(file, onMachine+name+"/", files)
		case !info.Mode().IsRegular():
			err = fmt.Errorf("%s is no regular file; move it out of the member's directory", file)
		default:
			var content []byte
			content, err = os.ReadFile(file)
			files[onMachine+name] = plan.NewFile(content, plan.ConfigMode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// localPath returns the place of a machine's file in the site's directory.
func (s *directory) localPath(member *plan.Member, onMachine string) string {
	return filepath.Join(s.path, member.Name, strings.TrimPrefix(onMachine, plan.ConfigDirectory))
}

// remember keeps a copy of a machine's record, for the time when the machine is unreachable.
func (s *directory) remember(member *plan.Member, record plan.Record) error {
	if record.Equal(member.Last) {
		return nil
	}
	content, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return replaceFile(s.localPath(member, plan.RecordName), content, 0o600)
}
