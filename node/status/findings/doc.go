// Package findings holds the rules that find stuck consumers, space that runs out, and old backups. It is pure:
// samples go in, and a [List] comes out.
//
//	consumer.go  the rules about one consumer
//	explain.go   their causes and remedies
//	loss.go      the losses that the log has counted
//	refusal.go   the messages that a stream has refused, and the MQTT clients that this holds up
//	mqtt.go      the losses, refusals and filling queues of MQTT clients; mqtt_remedies.go has their remedies
//	causes.go    the topics that have likely filled a queue, or the limit of retained messages
//	sharedids.go the devices that displace each other
//	ratelimits.go the clients whose messages a rate limit drops
//	limits.go    the forecast of a loss to a stream's limits
//	copies.go    the positions of hubs whose consumers have ended in an outage
//	space.go     the forecast for the disk and the memory budget
//	inbox.go     clients that get no responses
//	site.go      the sites that have reached their bytes a day
//	spelling.go  the streams that stay empty, because a subject is spelt like an MQTT filter
//	silentsubjects.go the streams with silent subjects, which package silence finds
//	backup.go    the age of the last backup, and a nightly backup that fails
//
// The rules need only the replicated state. A waiting pull request would get any message that is ready, so a
// message that stays ready shows that no worker waits. Every member therefore runs a [Watcher] of its own, and a
// change of leader has no effect on it. All of a Watcher is in RAM, but the log has the losses. Members [Merge]
// their lists, so that a member that has restarted shows what the others have seen.
//
// Durations come from the monotonic clock and from the log's clock, and neither jumps. The date only labels the
// start of a finding, and gives the first estimate of a backup's age.
package findings
