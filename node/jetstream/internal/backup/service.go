package backup

import (
	"log/slog"
	"math/rand/v2"
	"slices"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Service runs the backups and restores of one account while this node leads.
type Service struct {
	account       *machine.Account
	machine       *machine.Machine
	node          frontend.Node
	bus           wire.Bus
	subscriptions *wire.Subscriptions
	logger        *slog.Logger
	random        *rand.Rand
	batcher       *frontend.Batcher
	admission     frontend.Admission
	reader        *frontend.Reader
	advisor       *advisory.Advisor
	decoder       request.Decoder
	describer     *describe.Describer
	publisher     Publisher
	api           API
	accountName   string
	domain        string
	limits        machine.Limits
	maxPayload    int
	maxOutbound   int

	backups  []*backup
	restores []*restore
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
