package source

import (
	"strings"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// The mirror of a bucket or an object store that copies its origin again has to drop its earlier messages. A bucket drops them
// once it has caught up, so that no key is missing meanwhile. An object store drops them first, or its objects would have
// each chunk twice.

// hasOutdated reports whether the mirror has such messages.
func (f *fetcher) hasOutdated() bool {
	kept := f.stream.Course().Kept
	if kept == 0 || !f.isBucket() {
		return false
	}
	first, exists := f.stream.Next(1, "")
	return exists && first.Seq <= kept
}

// mayDropOutdated reports whether their time has come. A bucket without free space cannot wait, because it would never catch up.
func (f *fetcher) mayDropOutdated() bool {
	hasCaughtUp := f.remote.state == remoteFollowing && !f.broken && !f.progress.hasBacklog
	return hasCaughtUp || f.isStuck() || !strings.HasPrefix(f.source.Name, bucketPrefix)
}

// dropOutdated proposes to drop the next of these messages if that is due. Its completion schedules the fetcher again.
func (f *fetcher) dropOutdated(now int64) {
	if f.inFlight > 0 || f.retryAt > now || !f.hasOutdated() || !f.mayDropOutdated() {
		return
	}
	var drops []machine.Drop
	for next := uint64(1); len(drops) < maxScanSteps/readSteps; {
		stored, exists := f.stream.Next(next, "")
		if !exists || stored.Seq > f.stream.Course().Kept {
			break
		}
		drop, _ := f.dropOf(stored, f.stream.SubjectOf(stored.Seq))
		drops, next = append(drops, drop), stored.Seq+1
	}
	f.set.Batcher.MakeRoom(frontend.CommandOverhead + dropBytes*len(drops))
	f.set.Batcher.Builder().DropMessages(f.stream.Incarnation(), drops)
	f.await(0, nil, wire.Receipt{})
}
