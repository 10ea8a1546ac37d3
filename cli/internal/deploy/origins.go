package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/node/config"
)

// origin is a machine from which a fetch may take files.
type origin struct {
	*plan.Machine
	member  *plan.Member           // as far as the directory has it
	dir     string                 // of that member
	sources map[string]site.Source // of that member
	known   bool                   // the directory knows the machine's deployment
	chosen  bool                   // --from names it
}

// search finds the machines of a site. It needs no complete directory, and no valid one if the operator names a machine.
type search struct {
	options Options
	connect connector
	history plan.History
	marks   plan.Marks
	ssh     map[string]string
	local   map[string]*origin // what the directory has of each member
	cluster string

	connected machines // by destination; they stay locked until the fetch ends
	origins   []*origin
	missed    map[string]error // why a destination is no origin
}

func newSearch(options Options, connect connector) (s *search, err error) {
	s = &search{options: options, connect: connect, local: map[string]*origin{}, connected: machines{}, missed: map[string]error{}}
	s.history, err = readHistory(options.Directory)
	if err != nil {
		return nil, err
	}
	s.marks = marksOfDirectory(options.Directory, s.history)
	s.ssh, err = site.ReadSSH(options.Directory)
	if err != nil {
		return nil, err
	}
	opened, err := site.Open(options.Directory)
	switch {
	case err != nil && options.From != "":
		return s, nil
	case errors.Is(err, site.ErrNoSite) || errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w; to rebuild a lost directory, name one of its machines with --from", err)
	case err != nil:
		return nil, err
	}
	if err := opened.CheckLinks(); err != nil {
		return nil, err
	}
	s.cluster = opened.Cluster
	for _, m := range opened.Members {
		o := &origin{member: memberOf(m), dir: m.Dir}
		o.sources, _ = opened.Files(m) // the fetch may bring what is missing
		if err := readFiles(o.sources, o.member); err != nil {
			return nil, err
		}
		s.local[m.Name] = o
	}
	return s, nil
}

// run visits the directory's members, and then those that only a later deployment has.
func (s *search) run(ctx context.Context) error {
	if s.options.From != "" {
		from, err := site.ParseSSH(s.options.From)
		if err != nil {
			return fmt.Errorf("--from: %w", err)
		}
		err = s.visit(ctx, "", from, from)
		if err != nil || len(s.origins) == 0 {
			return cmp.Or(err, s.missed[from])
		}
		s.origins[0].chosen = true
	}
	for _, name := range slices.Sorted(maps.Keys(s.local)) {
		if err := s.visit(ctx, name, s.local[name].member.Host, s.local[name].member.Destination); err != nil {
			return err
		}
	}
	for i := 0; i < len(s.origins); i++ {
		o := s.origins[i]
		if (o.known && len(s.local) > 0) || o.Config == nil || s.superseded(o) {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(o.Config.Hosts)) {
			host := o.Config.Hosts[name]
			if err := s.visit(ctx, name, host, cmp.Or(s.ssh[name], host)); err != nil {
				return err
			}
		}
	}
	// A member's former machine may still respond.
	all := slices.Clone(s.origins)
	s.origins = slices.DeleteFunc(s.origins, func(o *origin) bool {
		return slices.ContainsFunc(all, func(other *origin) bool {
			return other.member.Name == o.member.Name && other.Record.Supersedes(o.Record)
		})
	})
	if len(s.origins) == 0 {
		return s.absence()
	}
	return nil
}

// absence returns an error for the members of the directory that are no origins. A leaving member may be dead for
// good, so it counts only if there is no origin at all.
func (s *search) absence() error {
	opened, err := site.Open(s.options.Directory)
	if err != nil {
		return err
	}
	var errs []error
	for _, m := range opened.Members {
		if !m.Leaving || len(s.origins) == 0 {
			errs = append(errs, s.missed[m.Destination()])
		}
	}
	return errors.Join(errs...)
}

// machineOf returns what the search has seen of a member's machine. That may be nothing.
func (s *search) machineOf(member *plan.Member) *plan.Machine {
	for _, o := range s.origins {
		if o.member.Name == member.Name {
			return o.Machine
		}
	}
	if unreachable, ok := errors.AsType[*remote.UnreachableError](s.missed[member.Destination]); ok {
		return &plan.Machine{Unreachable: unreachable.Reason}
	}
	return &plan.Machine{}
}

func (s *search) superseded(o *origin) bool {
	return slices.ContainsFunc(s.origins, func(other *origin) bool { return other.Record.Supersedes(o.Record) })
}

// visit adds a machine to the origins, or notes why not. The name is "" if any member will do.
func (s *search) visit(ctx context.Context, name, host, destination string) error {
	_, visited := s.connected[destination]
	isChosen := func(o *origin) bool { return o.chosen && o.member.Name == name && cmp.Or(o.Record.Host, host) == host }
	label := &plan.Member{Name: cmp.Or(name, "the machine"), Host: host, Files: plan.Files{}}
	if visited || slices.ContainsFunc(s.origins, isChosen) || s.missed[destination] != nil {
		return nil
	}
	m, err := s.connect(ctx, destination)
	if _, unreachable := errors.AsType[*remote.UnreachableError](err); unreachable && ctx.Err() == nil {
		s.missed[destination] = fmt.Errorf("%s is unreachable: %w", label, err)
		return nil
	}
	if err != nil {
		return on(label, err)
	}
	s.connected[destination] = m
	for _, o := range s.local {
		maps.Copy(label.Files, o.member.Files)
	}
	observed, err := observeOne(ctx, m, label, nil)
	if err != nil {
		return on(label, err)
	}
	if observed.Config != nil {
		name = cmp.Or(name, observed.Config.Name)
	}
	if err := s.admit(name, observed); err != nil {
		s.missed[destination] = on(label, err)
		return nil
	}
	dir := filepath.Join(s.options.Directory, name)
	o := origin{member: memberOf(site.Member{Name: name, Host: host, Dir: dir}), dir: dir}
	if local := s.local[name]; local != nil {
		o = *local
	}
	o.Machine, o.known = observed, s.history.Knows(o.member, observed)
	if !o.known && observed.Trial.State == plan.Pending {
		return on(label, errors.New("its deployment is not confirmed, and nothing was fetched; finish that deployment, or leave the machine alone until it has taken it back"))
	}
	s.origins = append(s.origins, &o)
	return nil
}

// admit refuses a machine that is no member of the directory's site. The first machine decides for a lost directory.
func (s *search) admit(name string, m *plan.Machine) error {
	marks := marksOfMachine(m)
	_, isLocal := s.local[name]
	deployed := len(m.Record.Files) > 0
	switch {
	case m.ManagedByHand() && (!isLocal || s.marks.Foreign(marks)):
		return errors.New("it " + managedByHand)
	case name == "" || (!deployed && !isLocal):
		return errors.New("it has no deployment")
	case m.Config != nil && !m.Files[plan.ConfigFile].Default && (m.Config.Name != name || m.Config.Cluster != cmp.Or(s.cluster, m.Config.Cluster)):
		return fmt.Errorf("it is configured as member %s of cluster %s", m.Config.Name, m.Config.Cluster)
	case s.marks.Foreign(marks):
		return errors.New("it was set up from another directory; to rebuild that one, run the command in an empty directory, with --from")
	case slices.ContainsFunc(m.Record.Lineage, func(id string) bool { return !deploymentID.MatchString(id) }):
		return fmt.Errorf("its %s is damaged", plan.RecordName)
	}
	if err := errors.Join(config.CheckName(name), site.CheckDirectoryName(name)); err != nil && !isLocal {
		return fmt.Errorf("member %q: %w", name, err)
	}
	s.marks = plan.Marks{Deployments: slices.Concat(s.marks.Deployments, marks.Deployments), Keys: slices.Concat(s.marks.Keys, marks.Keys)}
	return nil
}
