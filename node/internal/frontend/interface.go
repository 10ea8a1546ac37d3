package frontend

import "holdfast/node/machine"

// Frontend serves one client protocol for one account on one member. It turns the messages of
// clients into batches for the log, and the results of these batches into responses. It reaches
// its member through a [Node].
//
// A member builds its front ends when it opens a store, and drops them when it closes the store.
// It calls every method from one goroutine, and no method may block. A new front end follows.
//
// Each turn of the member's loop has these steps:
//
//  1. Handle for each message that has arrived, and Tick if a tick is due.
//  2. Flush, in which the front end proposes what it has collected.
//  3. Applied for each batch that the state machine applies, and Barriered for each barrier
//     that ends.
//  4. Lead or Follow, if the role of the member has changed.
//
// The member repeats steps 2 to 4 until nothing is left to do or its time slice is over.
//
// A front end that needs more also implements [Observer], [Forwarder], [FollowerReader],
// [Recaller] or [Reporter]. The member checks for these once, when it builds the front end.
type Frontend interface {
	// Lead starts serving: this member leads, and has applied every entry of earlier terms.
	Lead()
	// Follow stops serving. A batch that is in flight may still reach Applied. The member may
	// call Follow on a front end that already follows.
	Follow()

	// Handle takes one message of a client, in any role. The message is valid only during the call.
	Handle(message *Message)
	// Tick does the work that is due. It is called about 50 times a second, in any role, with
	// the time of the log in nanoseconds since 1970.
	Tick(now int64)
	// Flush proposes what the front end has collected since the last call.
	Flush()
	// Wake returns the time of the log at which Flush has work even if nothing happens until
	// then, or 0 if there is no such time.
	Wake() int64

	// Applied takes the results of the batch at index, which the state machine has just applied.
	// It is called for every batch of the term in which this member served last, so also for
	// those of other front ends, and also after Follow. The results are valid only during the call.
	Applied(index uint64, results *machine.Results)
	// Barriered ends the barrier that the front end requested with [Node.Barrier]. If ok is true,
	// the state machine has applied everything that was acknowledged before that request.
	Barriered(context uint64, ok bool)
}

// Observer is a front end that follows all changes of the state, whoever proposed them.
type Observer interface {
	// Observe takes the results of every applied batch, after Applied if that is called.
	Observe(results *machine.Results)
}

// Forwarder is a front end that loses no message and keeps their order in a planned change of
// leader. A front end without this interface gets Follow when the change begins, and Lead if the
// change is abandoned.
//
// The calls on the two members are:
//
//	old leader: Handover, GiveWay,         Yield,        Depart,  Follow
//	new leader:                    Lead, Await, Forwarded...,  Proceed
//
// If no other member takes over, the old leader gets Lead again at any of these steps, or
// Shutdown if its process is stopping.
type Forwarder interface {
	// Handover proposes what has been collected, stops proposing, and holds what arrives later.
	Handover()
	// GiveWay lets clients reach other members as soon as these serve. The member skips this
	// call while another member is unreachable.
	GiveWay()
	// Yield reports that the new leader serves. From now on, each Flush passes the held messages
	// to [Node.Forward].
	Yield()
	// Holds reports whether the front end holds messages that it has not forwarded yet.
	Holds() bool
	// Depart stops listening for clients. The front end still forwards messages that were in flight.
	Depart()
	// Shutdown replaces Follow on a member that stops without a successor.
	Shutdown()

	// Await holds the messages that Handle brings, because the old leader still forwards older ones.
	Await()
	// Forwarded takes a message that the old leader has forwarded. It is valid only during the call.
	Forwarded(message *Message)
	// Proceed ends Await and handles the held messages. It may come without an Await before it.
	Proceed()
}

// FollowerReader is a front end that serves reads on every member, behind a barrier.
type FollowerReader interface {
	// OpenDirect allows such reads. It is called on every tick while the member knows a leader.
	OpenDirect()
	// CloseDirect ends them. It is called on every tick once no leader has been known for two
	// seconds, and when the store closes.
	CloseDirect()
	// LeaveDirect sends clients to the other members, because this member is about to stop.
	LeaveDirect()
	// KeepsUp reports whether a barrier has passed since OpenDirect, which shows that this
	// member applies what the leader commits.
	KeepsUp() bool
}

// Recaller is a front end whose clients wait at the leader, perhaps without a timeout. The
// member copies their addresses to the other members, which recall the clients if the leader dies.
type Recaller interface {
	// Waits reports each request that has begun to wait since the last call. If ended is true,
	// it also reports each request that has ended since the last such call. The leader calls
	// it after the last Flush of a turn.
	Waits(ended bool, report func(reply string, waits bool))
	// Recall asks the client at the address reply to send its request again. It works in any role.
	Recall(reply string)
}

// Reporter is a front end that responds to the monitoring requests of operators, in any role.
type Reporter interface {
	// Report starts responding. It is the first call, after all front ends have been built.
	Report()
	// Tell builds the report of the given kind about all accounts, and passes it to done.
	Tell(kind string, payload []byte, done func(body []byte))
	// Silence stops responding. It is the last call before the store closes.
	Silence()
}
