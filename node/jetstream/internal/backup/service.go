package backup

import (
	"slices"

	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
)

// Service runs the backups and restores of one account while this node leads.
type Service struct {
	*env.Env
	advisor    *advisory.Advisor
	describer  *describe.Describer
	publisher  *publish.Publisher
	respond    request.RespondFunc
	subscribed func(subject string) bool // see consume.Set

	backups  []*backup
	restores []*restore
}

// Init prepares the Service. It calls no other component.
func (bs *Service) Init(
	e *env.Env, advisor *advisory.Advisor, describer *describe.Describer,
	publisher *publish.Publisher, respond request.RespondFunc, subscribed func(subject string) bool,
) {
	*bs = Service{Env: e, advisor: advisor, describer: describer, publisher: publisher, respond: respond, subscribed: subscribed}
}

// Prefixes of the subjects on which clients acknowledge the chunks of a backup, and send those of a restore.
const (
	backupAcks    = wire.SnapshotPrefix + "ACK."
	restoreChunks = wire.SnapshotPrefix + "RESTORE."
)

// Reset forgets all backups and restores without notifying their clients.
func (bs *Service) Reset() { bs.backups, bs.restores = nil, nil }

// Flush advances every restore and backup by one slice.
func (bs *Service) Flush() {
	bs.continueRestores()
	bs.continueBackups()
}

// HasWork reports whether Flush has data of a restore to read.
func (bs *Service) HasWork() bool { return slices.ContainsFunc(bs.restores, bs.readsOn) }
