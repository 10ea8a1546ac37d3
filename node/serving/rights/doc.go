// Package rights decides what a restricted user, which is a [[user]] without admin, may ask of JetStream. It is pure.
//
// The permissions of the NATS server are the first fence. They see only subjects, so they cannot tell a bucket from
// another stream, what a new consumer would do, or whose a consumer is. This package decides the rest:
//
//	client ── permissions ── bus: names the caller ── origin: checks the table ── leader: checks the table and the owner
//
// The bus learns the caller from the connection, and puts its name first in the request's header ([Mark]). Before that, it
// removes a client's own ([WithoutClaims]), so that no event names the wrong user.
//
// # The rule
//
// A user may use a consumer if its consume list covers it. It may also use a consumer of a stream that it reads, if
// the consumer is its own and has no effect on the stream ([User.CheckUse]). On the streams that it
// reads, it may create, change and delete both kinds. Nothing is sent on its behalf to a subject that is neither
// its inbox nor open to its publishes. That includes any response and any schedule, so the embedded server shows each message of
// such a user to the checks of message.go.
//
// A delivery depends on the present rights of its receiver ([Table.CheckDeliveries]). The owner only keeps readers apart, and answers
// for the messages that Holdfast stores on its behalf (behalf.go).
package rights
