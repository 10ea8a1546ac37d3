package deploy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/internal/atomicfile"
	"holdfast/internal/command/deploy/plan"
	"holdfast/internal/command/site"
	"holdfast/mesh/transport"
)

// directory is the site on the workstation.
type directory struct {
	site    *site.Site
	steps   []site.Step    // what the member list needs there
	members []*plan.Member // as they are after the steps
}

func openDirectory(path string) (*directory, error) {
	s, err := site.Open(path)
	if err != nil {
		return nil, err
	}
	for i, m := range s.Members {
		if transport.Loopback(net.JoinHostPort(m.Host, "0")) {
			return nil, fmt.Errorf("member %s has a loopback address; start it with `holdfast run`, or give it the address of its machine", m.Name)
		}
		if j := slices.IndexFunc(s.Members, func(other site.Member) bool { return other.Host == m.Host }); j < i {
			return nil, fmt.Errorf("%s and %s are both on %s, and the service runs one node on each machine", s.Members[j].Name, m.Name, m.Host)
		}
	}
	d := &directory{site: s, members: make([]*plan.Member, len(s.Members))}
	d.steps, err = s.Plan(time.Now())
	if err != nil {
		return nil, err
	}
	if err := d.read(s, func(name string) bool { return !d.prepares(name) }); err != nil {
		return nil, err
	}
	if slices.Contains(d.members, nil) {
		err = rehearse(s, func(prepared *site.Site) error { return d.read(prepared, d.prepares) })
	}
	return d, err
}

// prepares reports whether a step changes a member's directory.
func (d *directory) prepares(name string) bool {
	return slices.ContainsFunc(d.steps, func(step site.Step) bool { return step.Affects(name) })
}

// describeSteps returns the first part of the plan.
func (d *directory) describeSteps() (text string) {
	for _, step := range d.steps {
		text += "  " + step.Text + "\n"
	}
	if text != "" {
		text = "this machine:\n" + text
	}
	return text
}

// prepare performs the steps.
func (d *directory) prepare() error {
	if err := site.Perform(d.steps); err != nil {
		return err
	}
	return d.read(d.site, d.prepares)
}

// read reads the selected members from the site, or from its rehearsal.
func (d *directory) read(from *site.Site, selected func(name string) bool) error {
	if len(from.Members) != len(d.members) {
		return errors.New("the member list has just changed; run the command again")
	}
	for i, m := range from.Members {
		if !selected(m.Name) {
			continue
		}
		cfg, err := peekConfig(m.Dir)
		if err != nil {
			return err
		}
		if cfg.Name != m.Name {
			return fmt.Errorf("%s has name = %q, but it is the file of member %s; correct the name", d.site.Members[i].ConfigFile(), cfg.Name, m.Name)
		}
		member := &plan.Member{Name: m.Name, Host: m.Host, Leaving: m.Leaving, Config: summarize(cfg), Files: plan.Files{}}
		if record, err := os.ReadFile(filepath.Join(m.Dir, plan.RecordName)); err == nil {
			_ = json.Unmarshal(record, &member.Last) // without it, less is known about an unreachable machine
		}
		if err := readFiles(from, m, member); err != nil {
			return err
		}
		d.members[i] = member
	}
	return nil
}

// readFiles adds the files that a member's machine gets.
func readFiles(s *site.Site, from site.Member, member *plan.Member) error {
	sources, err := s.Files(from)
	if err != nil {
		return err
	}
	for name, source := range sources {
		if source.Missing {
			continue
		}
		content, err := os.ReadFile(source.Path)
		if err != nil {
			return err
		}
		member.Files[plan.ConfigDirectory+name] = plan.NewFile(content, plan.ConfigMode)
	}
	return nil
}

func (d *directory) siteMember(member *plan.Member) site.Member {
	return d.site.Members[slices.IndexFunc(d.site.Members, func(m site.Member) bool { return m.Name == member.Name })]
}

// localPath returns the place of a machine's file in the site's directory.
func (d *directory) localPath(member *plan.Member, onMachine string) string {
	m, name := d.siteMember(member), strings.TrimPrefix(onMachine, plan.ConfigDirectory)
	sources, _ := d.site.Files(m) // read has reported the error
	return cmp.Or(sources[name].Path, filepath.Join(m.Dir, name))
}

// remember keeps a copy of a machine's record, for the time when the machine is unreachable.
func (d *directory) remember(member *plan.Member, record plan.Record) error {
	if record.Equal(member.Last) {
		return nil
	}
	content, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return atomicfile.Write(d.localPath(member, plan.RecordName), content, 0o600)
}
