package consume

import (
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/serving/rights"
)

// Clients respond to a consumer on the reply subjects of its deliveries and of its flow control
// requests. Each has two forms. The long form has the Set's scope before the stream's name, so that
// it cannot reach a consumer of the same name in another domain or account:
//
//	$JS.ACK.[<domain>.<account hash>.]<stream>.<consumer>.<deliveries>.<stream seq>.<consumer seq>.<time>.<pending>
//	$JS.FC.[<domain>.<account hash>.]<stream>.<consumer>.<word>
//
// A consumer sends one form and accepts both, so the form can change while deliveries are in flight, and at one member after the other.

// replyName returns the tokens by which the consumer's reply subjects name it.
func (c *consumer) replyName() string {
	if c.set.ScopesReplies() {
		return c.set.scope + "." + c.key
	}
	return c.key
}

func (c *consumer) replyPrefix() string {
	if c.set.ScopesReplies() {
		return c.scopedPrefix
	}
	return c.shortPrefix
}

// responseSubjects are the kinds of subjects that a consumer subscribes to.
type responseSubjects struct{ acks, flow, acksInPublishes bool }

// subscribed is the state of a consumer's subscriptions.
type subscribed struct {
	responseSubjects
	// unconfirmed counts the changes that some member may not have yet. The consumer delivers nothing
	// meanwhile, because the ack of a client of that member would be lost.
	unconfirmed int
}

// subscribe changes the subscriptions of the consumer.
func (c *consumer) subscribe(wanted responseSubjects) {
	follow := func(has, wants bool, prefix, short, long string) {
		if has == wants {
			return
		}
		change := c.set.Subscriptions.Remove
		if wants {
			change = c.set.Subscriptions.Add
		}
		change(prefix + c.key + short)
		change(prefix + c.set.scope + "." + c.key + long)
	}
	follow(c.subscribed.acks, wanted.acks, wire.AckPrefix, ".*.*.*.*.*", ".*.*.*.*.>")
	follow(c.subscribed.flow, wanted.flow, wire.FlowPrefix, ".*", ".*")
	grows := wanted.acks && !c.subscribed.acks || wanted.flow && !c.subscribed.flow
	switch {
	case wanted.acksInPublishes && !c.subscribed.acksInPublishes:
		c.set.Subscriptions.Add(rights.CheckAcksSubject)
		grows = true
	case !wanted.acksInPublishes && c.subscribed.acksInPublishes:
		c.set.Subscriptions.Remove(rights.CheckAcksSubject)
	}
	c.subscribed.responseSubjects = wanted
	confirmed := func() {
		c.subscribed.unconfirmed--
		c.schedule()
	}
	if grows && c.set.Requests.AfterSubscriptions(confirmed) {
		c.subscribed.unconfirmed++
	}
}

// addressed returns the consumer that a response names, or nil. scope is empty in the short form.
func (cs *Set) addressed(scope, key []byte) *consumer {
	if len(scope) > 0 && string(scope) != cs.scope {
		return nil
	}
	return cs.byName[string(key)]
}
