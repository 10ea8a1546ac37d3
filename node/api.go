package node

import (
	"io"

	"holdfast/node/config"
	"holdfast/node/internal/admin"
	"holdfast/node/internal/certs"
	"holdfast/node/internal/host"
	"holdfast/node/internal/natsembed"
)

// Version is the program's version, which the status shows. Set it before any node starts.
var Version string

type (
	// Status is the node's report for `holdfast status` and the monitor's /status.
	Status = admin.Status
	// MemberStatus is one member as this node sees it.
	MemberStatus = admin.MemberStatus
	// JoiningStatus is the progress of the snapshot transfer to a member.
	JoiningStatus = admin.JoiningStatus
	// UpgradeStatus describes an upgrade that is not finalized.
	UpgradeStatus = admin.UpgradeStatus
	// UplinkStatus is the state of one account's leaf node remotes.
	UplinkStatus = admin.UplinkStatus
	// SourcesStatus sums up the sources and mirrors of a cluster.
	SourcesStatus = admin.SourcesStatus
	// SourceStatus is the state of a mirror, or of one source of a stream.
	SourceStatus = admin.SourceStatus
	// CertificateStatus is a certificate that a node presents.
	CertificateStatus = admin.CertificateStatus
	// QuarantinedStatus describes one quarantined store.
	QuarantinedStatus = admin.QuarantinedStatus
)

// Check finds errors that a start would meet and config.Load does not see: errors in
// nats.include, and a certificate that is not valid now. Pass it to config.Load.
func Check(cfg *config.Config) {
	certs.Check(cfg)
	natsembed.Check(cfg)
}

// LimitMemory makes Go collect garbage before the process takes more than five eighths of the
// memory that it may use, unless GOMEMLIMIT is set. It affects the whole process. Running nodes
// keep the limit up to date.
func LimitMemory() { host.LimitMemory() }

// AddSpareProcessors raises GOMAXPROCS by three, unless the environment sets it. That saves
// processor time on a node that waits for its disk. Call it once per process.
func AddSpareProcessors() { host.AddSpareProcessors() }

// ErrDeclined means that the operator did not confirm a command.
var ErrDeclined = admin.ErrDeclined

// PrintStatus asks the monitor at HOST:PORT for its node's status and prints it.
func PrintStatus(w io.Writer, monitor string, asJSON bool) error {
	return admin.PrintStatus(w, monitor, asJSON)
}

// CheckHealth returns nil if the node whose monitor is at HOST:PORT serves clients. Otherwise the
// error gives the reason.
func CheckHealth(monitor string) error { return admin.CheckHealth(monitor) }

// RequestFound asks a node to found a lineage (rule P7). without names the absent members, if any,
// separated by commas. confirm receives the node's description of the effect and the risk; if it
// returns false, RequestFound returns ErrDeclined.
func RequestFound(w io.Writer, monitor, without string, confirm func(risk string) bool) error {
	return admin.RequestFound(w, monitor, without, confirm)
}

// RequestDiscard asks a node to give up a store (rule P7). confirm works as for RequestFound.
func RequestDiscard(w io.Writer, monitor, store string, confirm func(risk string) bool) error {
	return admin.RequestDiscard(w, monitor, store, confirm)
}

// PrintUpgrade asks the monitor at HOST:PORT for the cluster's level and the members' releases, and
// prints them.
func PrintUpgrade(w io.Writer, monitor string) error { return admin.PrintUpgrade(w, monitor) }

// RequestFinalize asks a node to raise its cluster to the highest level of its release, and waits
// for that. confirm works as for RequestFound.
func RequestFinalize(w io.Writer, monitor string, confirm func(risk string) bool) error {
	return admin.RequestFinalize(w, monitor, confirm)
}
