package mesh

import (
	"slices"
	"strings"

	"holdfast/protocol"
)

// tell writes a line for each transition of the replication core that the owner
// reports: who leads, and who votes.
func (c *Core) tell(before *Local) {
	now := c.local
	if now.Blank() {
		return
	}
	if now.Standing && (!before.Standing || now.Term != before.Term) {
		level := Info
		if len(now.Configuration.Voters) == 1 { // a single voter always wins
			level = Debug
		}
		c.event(level, "starting election", "term", now.Term, "store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch,
			"index", now.LastIndex, "voters", now.Configuration)
	}
	if before.Standing && !now.Standing && !now.Leader {
		c.event(Info, "not elected", "stood_in", before.Term, "reason", c.lostTo(before), "term", now.Term,
			"store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch)
	}
	if now.Leader != before.Leader {
		c.tellLeadership(before)
	}
	if name := now.LeaderName; name != "" && name != c.options.Self && (name != c.followed || now.Term != c.followedIn) {
		c.event(Info, "following a leader", "leader", name, "term", now.Term, "store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch)
		c.followed, c.followedIn = name, now.Term
	}
	if !slices.Equal(now.Configuration.Voters, before.Configuration.Voters) {
		c.tellVoters(&before.Configuration)
	}
	if was := before.Configuration.Members; len(was) > 0 && !slices.Equal(c.members.names, was) {
		c.event(Info, "members changed", "members", strings.Join(c.members.names, ","), "before", strings.Join(was, ","), "index", now.LastIndex)
	}
}

// lostTo says why a candidate is one no more.
func (c *Core) lostTo(before *Local) string {
	switch now := c.local; {
	case now.Frozen():
		return "the store promised a founder to stop taking part"
	case now.LeaderName != "":
		return now.LeaderName + " leads"
	case now.Term > before.Term:
		return "a newer term started"
	}
	return "no majority of the voters responded in time, or a founding started"
}

func (c *Core) tellLeadership(before *Local) {
	now := c.local
	about := []any{"term", now.Term, "store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch}
	switch {
	case now.Leader:
		c.event(Info, "elected leader", append(about, "voters", now.Configuration)...)
	case now.Term > before.Term:
		c.event(Info, "lost leadership: a newer term started", append(about, "led_term", before.Term)...)
	case now.LeaderName == c.options.Self || now.LeaderName == "":
		c.event(Info, "lost leadership: no contact with a majority of the voters, or stepped down", append(about, "led_term", before.Term)...)
	}
}

// tellVoters names the voters when they change in the own log; a change that is
// not committed yet may be taken back, which is another change.
func (c *Core) tellVoters(before *protocol.Configuration) {
	now := c.local
	text := "voters changed"
	switch own := now.Voter(); {
	case now.Configuration.Contains(own) && !before.Contains(own):
		text = "voters changed: this node is now a voter"
	case !now.Configuration.Contains(own) && before.Contains(own):
		text = "voters changed: this node is no longer a voter"
	}
	c.event(Info, text, "voters", now.Configuration, "before", *before, "term", now.Term, "store", now.Store,
		"lineage", now.Lineage, "epoch", now.Epoch, "index", now.LastIndex)
}
