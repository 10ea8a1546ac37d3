//go:build explore

package mesh

import "fmt"

// SwitchOff turns one clause of the rules off. It exists only in builds with the
// tag "explore", for checks outside this package that have to show that the
// clause is needed; a production build has no way to reach the switches.
func (c *Core) SwitchOff(clause string) error {
	fields := map[string]*bool{
		"confirm": &c.off.confirm, "confirm-steps-down": &c.off.confirmStepsDown, "leader-refuses": &c.off.leaderRefuses, "own-picture": &c.off.ownPicture,
		"promise-drops-stage": &c.off.promiseDropsStage,
		"rank-by-founding":    &c.off.rankByFounding, "bump": &c.off.bump, "one-live": &c.off.oneLive, "own-promise": &c.off.ownPromise,
		"counter": &c.off.counter, "remove-then-add": &c.off.removeThenAdd, "nonce": &c.off.nonce, "holder-stays": &c.off.holderStays,
		"above-epoch": &c.off.aboveEpoch, "leave-rule": &c.off.leaveRule, "leave-test": &c.off.leaveTest,
		"exact-attempt": &c.off.exactAttempt, "fresh-store": &c.off.freshStore, "every-member": &c.off.everyMember,
		"remember": &c.off.remember, "successor": &c.off.successor, "serve-lagging": &c.off.serveLagging,
		"agreement": &c.off.agreement, "same-list": &c.off.sameList, "former-members": &c.off.formerMembers, "outsiders": &c.off.outsiders,
		"visitors": &c.off.visitors, "halt": &c.off.halt, "leaving": &c.off.leaving, "spent-grant": &c.off.spentGrant,
		"voters-as-members": &c.off.votersAsMembers, "followed-rival": &c.off.followedRival,
		"secession": &c.off.secession, "disown": &c.off.disown, "departed": &c.off.departed,
		"missed-return": &c.off.missedReturn,
		"served-last":   &c.off.servedLast, "left": &c.off.left, "recorded-epoch": &c.off.recordedEpoch,
		"archive-ahead": &c.off.archiveAhead, "archive-ancestry": &c.off.archiveAncestry, "archive-doubt": &c.off.archiveDoubt,
	}
	switch field := fields[clause]; {
	case field != nil:
		*field = true
	case clause == "exact-electability/listed":
		c.off.exact = countListed
	case clause == "exact-electability/above":
		c.off.exact = countAbove
	default:
		return fmt.Errorf("switch off %q: no such clause", clause)
	}
	return nil
}
