package source

import (
	"fmt"

	"holdfast/node/serving/frontend"
)

// States appends the state of each fetcher, and the counts of removed sources, to a list, for monitoring.
func (fs *Set) States(list []frontend.Source) []frontend.Source {
	now := fs.Node.Now()
	for _, f := range fs.all {
		info := f.describe()
		state := frontend.Source{Account: fs.AccountName, Stream: f.stream.Name(), Origin: info.Name, Lag: info.Lag}
		if info.External != nil {
			state.API = info.External.ApiPrefix
		}
		f.describeSkipped(&state, now)
		switch {
		case f.stopped != nil:
			state.Stalled, state.Stopped = f.stopped.Error(), true
			state.UnknownHistory = f.stopped == errUnknownHistory
		case f.refused > 1: // a single refusal also follows a change of the leader
			state.Stalled = "the stream refuses the messages"
		case f.remote == nil && info.Active < 0:
			state.Stalled = "the origin does not exist"
		case info.Error != nil:
			state.Stalled = info.Error.Description
		case f.progress.withheldSeq > 0 && f.remote.state == remoteFollowing:
			state.Lag = max(state.Lag, 1)
			state.Stalled = fmt.Sprintf("the origin withholds its message %d, which exceeds max_payload or keeps breaking the line; "+
				"the origin's status has the remedy", f.progress.withheldSeq)
		case f.progress.isStalled():
			state.Stalled = f.progress.String()
		case f.remote != nil && f.remote.state != remoteFollowing:
			state.Stalled = "no contact with the origin"
		case f.pruner != nil && f.pruner.problem != nil:
			state.Stalled = "deletes are not followed: " + f.pruner.problem.Error()
		case f.pruner != nil:
			state.Stalled, state.Incomplete = f.pruner.lack, f.pruner.lack != ""
		}
		list = append(list, state)
	}
	return fs.describeRemoved(list, now)
}
