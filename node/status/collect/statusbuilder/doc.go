// Package statusbuilder reports a node's state to operators: to the monitor, to systemd and to a fleet.
// It changes nothing in the member, and does not know the node.
//
// An [Observer] builds a new status when the loop asks (status.go). Its parts own what the member does not know:
//
//	reports.go     each member's version, role and lag, which the members send to each other
//	upkeep.go      uplinks, sources, certificates and accounts, which are sampled beside the event loop
//	usage.go       the listeners, the clients of all members, and the stored messages
//	writes.go      the bytes that the node writes a day
//	sharedids.go   the displaced MQTT devices of all members
//	lastbackup.go  the time of the last backup
//	uplinks.go     this member's connections to hubs, which the choice of the leader also uses
//	findings.go    the samples for the findings, which are also taken beside the event loop
//	parts.go       what the site has, and so which effects of a finalization apply to it
//	fleet.go       the reports for `holdfast fleet`
//	silentsites.go the invited sites that have stopped reporting
//
// The Observer belongs to the event loop, unless a method says otherwise. Before the first status,
// [Opening] reports the progress of the store's check.
package statusbuilder
