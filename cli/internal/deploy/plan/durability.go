package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/host/shell"
)

// The checks that a site keeps its data and survives its next boot. Each runs on the observed machines before the
// question. The rollout runs the same checks on the changed machines before it confirms.

// Observed returns the services as they were before the plan.
func (p *Plan) Observed() Services {
	services := Services{}
	for _, c := range p.Changes {
		services[c.Member.Name] = c.Machine.Service
	}
	return services
}

// blockedRestart returns the obstacle that dead machines are to a restart of the plan, or nil. A change of members may
// remove those machines first.
func (p *Plan) blockedRestart() *Obstacle {
	if p.Final() {
		return nil
	}
	for _, c := range p.Changes {
		obstacle := p.Observed().obstacleTo(c.Member.Name)
		if c.Due.Restart && obstacle.isLasting() {
			return obstacle
		}
	}
	return nil
}

// replacesAllVoters reports whether the change keeps none of the members that vote. No cluster begins such a change.
func (c *Change) replacesAllVoters() bool {
	config := c.Member.Config
	if len(config.Hosts) == 0 || !c.Machine.Serves() {
		return false
	}
	voters := slices.DeleteFunc(slices.Clone(c.Machine.Status.Members), func(m MemberStatus) bool { return !m.Votes })
	return len(voters) > 0 && !slices.ContainsFunc(voters, func(m MemberStatus) bool { return config.keeps(m.Name) })
}

// MovesStore reports whether the node gets another directory for its store. The machine does not take such a change
// back once that directory is in use.
func (c *Change) MovesStore() bool {
	return c.configured() && c.Machine.Config != nil && c.Machine.Config.Store != c.Member.Config.Store
}

// MovesArchive reports whether a member on a RAM disk gets an empty archive.dir. Once that has a base, it has the
// newest data that survives a boot. So a boot does not take such a change back.
func (c *Change) MovesArchive() bool {
	dir := c.Member.Config.ArchiveDir
	return c.configured() && c.inRAM() && dir != "" && dir != c.Machine.Config.archivePlace(ownArchive) && !c.Machine.Storage.Archived
}

// checkMove refuses a move after which a boot could put an empty store into service, or cut the node off.
func (p *Plan) checkMove(c *Change) error {
	switch {
	case !c.MovesStore() || !c.Machine.Running:
		return nil
	case p.Final():
		return errors.New("a deployment that changes the members or sets up a machine cannot move a store too; deploy one after the other")
	case c.Due.Secret:
		return errors.New("a deployment that changes the cluster secret cannot move a store too; deploy one after the other")
	}
	return nil
}

// checkArchive refuses a new archive.dir whose first write is sure to fail.
func (c *Change) checkArchive() error {
	dir := c.Member.Config.ArchiveDir
	if !c.Machine.Storage.ArchiveLocked || dir == c.Machine.Config.archivePlace(ownArchive) {
		return nil
	}
	return fmt.Errorf("the service cannot write archive.dir %s, and deploy gives it only an empty directory; choose a new directory below it, "+
		"or run `install -d -o holdfast -g holdfast -m 700 %s` as root on its machine", dir, shell.Path(dir))
}

// The targets of the archives in a status.
const (
	ownArchive    = "dir"
	sharedArchive = "url"
)

func (c *Config) archivePlace(target string) string {
	switch {
	case c == nil:
		return ""
	case target == ownArchive:
		return c.ArchiveDir
	}
	return c.ArchiveURL
}

// archive returns the zero value if the node does not report that target.
func (s Service) archive(target string) ArchiveStatus {
	if s.Status == nil {
		return ArchiveStatus{}
	}
	i := slices.IndexFunc(s.Status.Archives, func(a ArchiveStatus) bool { return a.Target == target })
	if i < 0 {
		return ArchiveStatus{}
	}
	return s.Status.Archives[i]
}

func (a ArchiveStatus) works() bool { return a.Index > 0 && a.Error == "" }

// hasWritten reports whether a member's archive has taken an object since the start of its writer.
func (s Services) hasWritten(name, target string) bool {
	for writer, service := range s {
		mayWrite := writer == name || target == sharedArchive
		if mayWrite && service.archive(target).WrittenObjects > 0 {
			return true
		}
	}
	return false
}

// UnwrittenArchives looks at the archives of the nodes that serve. It names the first one that the plan must wait for,
// and the first one that did not work before the plan either. The second must not block a change, which may be its remedy.
func (p *Plan) UnwrittenArchives(services Services) (awaited, broken string) {
	for _, c := range p.Changes {
		name := c.Member.Name
		for _, target := range []string{ownArchive, sharedArchive} {
			place := c.Member.Config.archivePlace(target)
			if place == "" || c.Member.Leaving || !services[name].Serves() {
				continue
			}
			before, now := c.Machine.archive(target), services[name].archive(target)
			isNew := place != c.Machine.Config.archivePlace(target)
			if now.works() && (!isNew || services.hasWritten(name, target)) {
				continue
			}
			reason := fmt.Sprintf("%s has not written its archive %s: %s", name, place, cmp.Or(now.Error, "the first write has not ended"))
			// The fault may come from the change that this run continues.
			wasBroken := !isNew && c.Machine.Serves() && !before.works() && c.Machine.Trial.State != Pending
			mayBeRepaired := before.Error != "" && now.Error == ""
			if wasBroken && !mayBeRepaired {
				broken = cmp.Or(broken, reason)
			} else {
				awaited = cmp.Or(awaited, reason)
			}
		}
	}
	return awaited, broken
}
