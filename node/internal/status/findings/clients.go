package findings

import (
	"fmt"
	"strings"
)

// LargeClient is a NATS client that holds much of a member's memory; see clientguard.Holder.
type LargeClient struct {
	Account, User, Name, Address    string
	Subscriptions, MaxSubscriptions int
	UnsentBytes                     int64
	IsClosed                        bool
}

func (c LargeClient) describe() (cause, remedy string) {
	who := c.Address
	if c.Name != "" {
		who = fmt.Sprintf("%.64q at %s", c.Name, who)
	}
	if c.User != "" {
		who += fmt.Sprintf(" (user %.64q, account %s)", c.User, c.Account)
	}
	const unsubscribe = "restart a client with too many subscriptions, and make it unsubscribe from those that it no longer needs"
	const readFaster = "stop a client with unsent messages, or let it pull them from a stream"
	switch {
	case c.IsClosed:
		return fmt.Sprintf("%s was closed with %d MiB unsent", who, c.UnsentBytes>>20), readFaster + " (a closed client stays listed for 15 minutes)"
	case c.MaxSubscriptions > c.Subscriptions:
		return fmt.Sprintf("%s has %d subscriptions, and refusals begin at about %d", who, c.Subscriptions, c.MaxSubscriptions), unsubscribe
	case c.MaxSubscriptions > 0:
		return fmt.Sprintf("%s has %d subscriptions, and further ones are refused", who, c.Subscriptions), unsubscribe
	case c.UnsentBytes < 1<<20:
		return fmt.Sprintf("%s has %d subscriptions", who, c.Subscriptions), unsubscribe
	}
	return fmt.Sprintf("%s has %d MiB unsent, and may be closed", who, c.UnsentBytes>>20), readFaster
}

// observeClients raises its finding at once, because it warns of refusals.
func (w *Watcher) observeClients(s *Sample, add report) {
	if !w.clients.lasts(len(s.LargeClients) > 0, s.Elapsed, 0) {
		return
	}
	var causes []string
	var remedies string
	for _, c := range s.LargeClients {
		cause, remedy := c.describe()
		causes = append(causes, cause)
		if !strings.Contains(remedies, remedy) {
			remedies += remedy + "; "
		}
	}
	add(Finding{
		Kind: ClientMemory, Member: w.member,
		Cause:  fmt.Sprintf("NATS clients hold much of the memory of %s: %s", w.member, someOf(causes)),
		Remedy: fmt.Sprintf("%sor give %s more memory", remedies, w.member),
	}, w.clients.began)
}
