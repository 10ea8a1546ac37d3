package mesh

import (
	"slices"
	"strings"

	"holdfast/protocol"
)

// logTransitions logs the changes of leader, voters and members that the owner has reported.
func (r *reporter) logTransitions(before *Local) {
	now := r.local
	if now.Blank() {
		return
	}
	if now.Standing && (!before.Standing || now.Term != before.Term) {
		level := Info
		if len(now.Configuration.Voters) == 1 { // a single voter always wins
			level = Debug
		}
		r.event(level, "starting election", "term", now.Term, "store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch,
			"index", now.LastIndex, "voters", now.Configuration)
	}
	if before.Standing && !now.Standing && !now.Leader {
		r.event(Info, "not elected", "stood_in", before.Term, "reason", r.whyNotElected(before), "term", now.Term,
			"store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch)
	}
	if now.Leader != before.Leader {
		r.logLeadership(before)
	}
	if name := now.LeaderName; name != "" && name != r.options.Self && (name != r.followed || now.Term != r.followedIn) {
		r.event(Info, "following a leader", "leader", name, "term", now.Term, "store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch)
		r.followed, r.followedIn = name, now.Term
	}
	if !slices.Equal(now.Configuration.Voters, before.Configuration.Voters) {
		r.logVoters(&before.Configuration)
	}
	if was := before.Configuration.Members; len(was) > 0 && !slices.Equal(r.members.names, was) {
		r.event(Info, "members changed", "members", strings.Join(r.members.names, ","), "before", strings.Join(was, ","), "index", now.LastIndex)
	}
}

// whyNotElected says why a candidacy has ended.
func (r *reporter) whyNotElected(before *Local) string {
	switch now := r.local; {
	case now.Frozen():
		return "the store promised a founder to stop taking part"
	case now.LeaderName != "":
		return now.LeaderName + " leads"
	case now.Term > before.Term:
		return "a newer term started"
	}
	return "no majority of the voters responded in time, or a founding started"
}

func (r *reporter) logLeadership(before *Local) {
	now := r.local
	about := []any{"term", now.Term, "store", now.Store, "lineage", now.Lineage, "epoch", now.Epoch}
	switch {
	case now.Leader:
		r.event(Info, "elected leader", append(about, "voters", now.Configuration)...)
	case now.Term > before.Term:
		r.event(Info, "lost leadership: a newer term started", append(about, "led_term", before.Term)...)
	case now.LeaderName == r.options.Self || now.LeaderName == "":
		r.event(Info, "lost leadership: no contact with a majority of the voters, or stepped down", append(about, "led_term", before.Term)...)
	}
}

// logVoters logs a change of the voters in this store's log. If an uncommitted change is truncated,
// that is logged as another change.
func (r *reporter) logVoters(before *protocol.Configuration) {
	now := r.local
	text := "voters changed"
	switch own := now.Voter(); {
	case now.Configuration.Contains(own) && !before.Contains(own):
		text = "voters changed: this node is now a voter"
	case !now.Configuration.Contains(own) && before.Contains(own):
		text = "voters changed: this node is no longer a voter"
	}
	r.event(Info, text, "voters", now.Configuration, "before", *before, "term", now.Term, "store", now.Store,
		"lineage", now.Lineage, "epoch", now.Epoch, "index", now.LastIndex)
}
