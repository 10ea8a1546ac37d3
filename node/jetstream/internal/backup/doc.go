// Package backup sends backups of streams to clients and restores streams from them, in the format
// of nats-server 2.15. archive.go describes the format.
//
// A [Service] owns the running backups and restores. It works in slices, so that a large stream
// does not block the loop. Each has a subscription of its own. A change of leader ends all of them.
//
// While the node leads, the caller passes on the requests, and the messages to $JS.SNAPSHOT with
// Handle. It calls Flush after each round. It calls DropIntakes when the node starts to lead, and
// EndAll before it stops. All calls come from the front end's goroutine.
package backup
