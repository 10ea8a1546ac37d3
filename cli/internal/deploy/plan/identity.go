package plan

import (
	"errors"
	"fmt"
	"slices"
)

const foreignAdvice = "correct the member's address, or stop that node and move its configuration and its store away; " +
	"if you have changed a name on purpose, its store needs `holdfast rename`"

// disableCommand ends all that a deployment has turned on at a machine.
const disableCommand = "systemctl disable --now holdfast holdfast-backup-dir.timer"

// checkIdentity refuses a machine that belongs to another cluster or member. A store without a configuration is
// left to `holdfast check`.
func checkIdentity(member *Member, m *Machine) error {
	wanted := member.Config
	if s := m.Status; s != nil && (s.Cluster != wanted.Cluster || s.Name != wanted.Name) {
		return fmt.Errorf("it runs member %s of cluster %s; %s", s.Name, s.Cluster, foreignAdvice)
	}
	found := m.Config
	if found == nil || m.Files[ConfigFile].Default {
		return nil
	}
	if found.Cluster != wanted.Cluster || found.Name != wanted.Name {
		return fmt.Errorf("it is configured as member %s of cluster %s; %s", found.Name, found.Cluster, foreignAdvice)
	}
	// Many sites have the same names. One site may get a new secret or new addresses, but not both at once.
	sharesPeer := slices.ContainsFunc(found.Peers, func(address string) bool { return slices.Contains(wanted.Peers, address) })
	if len(found.Peers) > 0 && !sharesPeer && !hasSecret(member, m) {
		return fmt.Errorf("it belongs to another cluster that is also named %s, with another secret and a member at %s; %s", found.Cluster, found.Peers[0], foreignAdvice)
	}
	if m.Running && len(found.Peers) > 0 && found.MeshTLS != wanted.MeshTLS {
		return errors.New("a change between a secret and certificates needs a quick restart of all nodes; stop them and run the command again")
	}
	return nil
}

// hasSecret reports whether the machine has the member's secret.
func hasSecret(member *Member, m *Machine) bool {
	wanted, ok := member.Files[member.Config.SecretFile]
	return ok && m.Config != nil && m.Files[m.Config.SecretFile].Hash == wanted.Hash
}

// checkReplaced refuses to start a member whose predecessor still runs on another machine.
func checkReplaced(c *Change, machines []*Machine) error {
	configured := c.Machine.Config != nil && !c.Machine.Files[ConfigFile].Default
	if !c.Start || configured {
		return nil
	}
	for _, other := range machines {
		if other.Status == nil || other.Status.Cluster != c.Member.Config.Cluster {
			continue
		}
		for _, seen := range other.Status.Members {
			if seen.Name == c.Member.Name && seen.Connected && seen.Address != "" {
				return fmt.Errorf("this member still runs at %s; run `%s` there first", seen.Address, disableCommand)
			}
		}
	}
	return nil
}
