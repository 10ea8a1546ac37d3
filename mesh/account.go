package mesh

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// Account describes the data that a founding kept and lost. The text appears in the founder's log output,
// and in the status of every member of the lineage.
func Account(f protocol.Founding) string {
	if f.Voter.IsBackup() {
		return fmt.Sprintf("epoch %d restored from a backup as of index %d; later writes to the old cluster are not in it", f.Attempt.Epoch, f.Index-1)
	}
	text := fmt.Sprintf("epoch %d founded from %s at index %d; ", f.Attempt.Epoch, f.Voter.Name, f.Index)
	blank := f.Index == 1
	if f.FromArchive {
		text = fmt.Sprintf("epoch %d founded from the archive of %s at index %d, with the writes up to %s; ",
			f.Attempt.Epoch, f.Voter.Name, f.Index, formatDate(f.ArchiveDate))
	}
	switch {
	case f.FromArchive && f.Loss.Held != "":
		text += fmt.Sprintf("any later writes that %s acknowledged are lost", names(f.Loss.Held))
	case f.Loss.Held != "" && blank:
		text += fmt.Sprintf("no data is kept: the archives of %s cannot be read, and all earlier acknowledged writes are lost", names(f.Loss.Held))
	case f.Loss.Held != "":
		text += fmt.Sprintf("acknowledged writes that only %s held are lost", names(f.Loss.Held))
	case f.FromArchive: // the archives may be older copies, which know nothing of a later run
		text += "an orderly stop followed them, and no acknowledged write is lost up to that stop"
	case !blank:
		text += "no acknowledged write is lost"
	case f.Loss.SetAside != "":
		text += fmt.Sprintf("no data is kept: the stores of %s were quarantined; all earlier acknowledged writes are lost from the cluster and can be read from those stores", names(f.Loss.SetAside))
	case f.Loss.Absent != "":
		text += "no data is kept: every store that took part was blank"
	default:
		text += "every store was blank"
	}
	if f.Loss.Absent != "" && f.Loss.Absent != f.Loss.Held {
		text += fmt.Sprintf("; an operator excluded %s: data that was stored only there is not in the lineage", names(f.Loss.Absent))
	}
	return text
}

// names formats a list of a protocol.Loss for a sentence.
func names(joined string) string { return list(strings.Split(joined, ",")) }

// loss returns the data that the founding may lose.
func (a *attempt) loss() protocol.Loss {
	l := protocol.Loss{Held: strings.Join(a.losses(), ","), Absent: strings.Join(a.without, ",")}
	if a.own.Blank() && a.log == nil {
		l.SetAside = strings.Join(a.replaced(), ",")
	}
	return l
}

// losses lists the members whose stores may have held acknowledged entries that the founder's log lacks.
func (a *attempt) losses() []string {
	if a.own.Blank() {
		return a.unarchived()
	}
	here := func(v protocol.Voter) bool {
		return v == a.own.Voter() || v.IsBackup() || slices.ContainsFunc(a.asked, func(s asked) bool { return s.pin.Voter() == v && s.pin.Lineage == a.own.Lineage })
	}
	if !mayLose(a.own.Configuration, here) {
		return a.outlived
	}
	return renewed(nil, append(gone(here, a.own.Configuration, a.inForce), a.outlived...))
}

// gone returns the sorted names of the voters in the configurations for which here is false.
func gone(here func(protocol.Voter) bool, configurations ...protocol.Configuration) []string {
	var names []string
	for _, c := range configurations {
		for _, v := range c.Voters {
			if !here(v) && !slices.Contains(names, v.Name) {
				names = append(names, v.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// mayLose reports whether acknowledged entries may be lost. The configuration is the newest one in the
// best survivor's log, and here says which of its voters survive.
//
// More than half of the voters overlap with every majority of this configuration, and of any that differs
// by one voter. So a survivor has every committed entry, and then so has the best survivor. Exactly half
// is not enough: one of two voters may have added a third, and continued with that one.
func mayLose(c protocol.Configuration, here func(protocol.Voter) bool) bool {
	lost := len(gone(here, c))
	return lost > 0 && 2*lost >= len(c.Voters)
}

// replaced lists the members whose blank store has replaced a quarantined one.
func (a *attempt) replaced() []string {
	var names []string
	if !a.own.Replaced.Blank() {
		names = append(names, a.own.Member)
	}
	for _, s := range a.asked {
		if !s.pin.Replaced.Blank() {
			names = append(names, s.pin.Member)
		}
	}
	slices.Sort(names)
	return names
}
