package logins

import (
	"crypto/sha256"
	"maps"
	"net/netip"
	"time"
)

const (
	// An address may try maxAttempts wrong passwords in each throttleWindow.
	maxAttempts    = 10
	throttleWindow = time.Minute
	// Beyond maxAddresses, all further addresses share one count.
	maxAddresses = 1024
	maxNames     = 64 // of one address
)

// throttle counts the logins of each address that have failed or not succeeded yet. The zero value is empty.
type throttle struct {
	byNetwork map[netip.Prefix]*attempts
	swept     time.Time
}

// attempts are those of one address in one window.
//
// At the limit, the address begins no more logins. It keeps the sessions that are open, so that one device with an old
// password does not lock out all users behind a proxy. But it loses those of the names that it has tried. Otherwise it
// could go on guessing, and would recognise the right password by its session.
type attempts struct {
	since  time.Time
	count  int
	failed int
	byName map[key]int
}

// of returns the attempts of an address. All addresses of an IPv6 network count as one.
func (t *throttle) of(address netip.Addr, now time.Time) *attempts {
	if t.byNetwork == nil {
		t.byNetwork = map[netip.Prefix]*attempts{}
	}
	if now.Sub(t.swept) >= time.Second {
		maps.DeleteFunc(t.byNetwork, func(_ netip.Prefix, a *attempts) bool { return a.count == 0 || now.Sub(a.since) >= throttleWindow })
		t.swept = now
	}
	address = address.Unmap()
	network, _ := address.Prefix(min(address.BitLen(), 64))
	if t.byNetwork[network] == nil && len(t.byNetwork) >= maxAddresses {
		network = netip.Prefix{}
	}
	if t.byNetwork[network] == nil {
		t.byNetwork[network] = &attempts{since: now, byName: map[key]int{}}
	}
	return t.byNetwork[network]
}

func nameKey(user string) key { return sha256.Sum256([]byte(user)) }

// add counts an attempt, and reports whether the login may begin.
func (a *attempts) add(user string) bool {
	if len(a.byName) < maxNames {
		a.byName[nameKey(user)]++
	}
	if a.count == maxAttempts {
		return false
	}
	a.count++
	return true
}

// withdraw undoes the add of a login that had no wrong password.
func (a *attempts) withdraw(user string) {
	a.count--
	name := nameKey(user)
	a.byName[name]--
	if a.byName[name] <= 0 {
		delete(a.byName, name)
	}
}

// fail notes a wrong password, and reports whether it is the last that the window allows.
func (a *attempts) fail() bool {
	a.failed++
	return a.failed == maxAttempts
}

// suspect reports whether the address may not even use an open session of the user.
func (a *attempts) suspect(user string) bool {
	return a.count == maxAttempts && (a.byName[nameKey(user)] > 0 || len(a.byName) == maxNames)
}
