package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
)

// leaderAdapter implements mosquittoimport.Leader.
type leaderAdapter struct{ l *leader }

func (a leaderAdapter) Open() bool             { return a.l.open() }
func (a leaderAdapter) Limits() mqttlog.Limits { return a.l.limits }
func (a leaderAdapter) PrepareBatch(bytes int) { a.l.makeRoom(bytes) }
func (a leaderAdapter) ReviewRights()          { a.l.rights.users = nil }

// HasMeasuredDisk is false in a leader's first second, because its node may have just started.
func (a leaderAdapter) HasMeasuredDisk() bool { return a.l.ticks-a.l.firstTick > ticksPerSecond }

func (a leaderAdapter) WritePublish(c *mqttlog.Command, m *frontend.Message) {
	a.l.writePublish(c, m, nil)
}
