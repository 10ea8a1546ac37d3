package publish

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/robfig/cron/v3"

	natsheader "holdfast/internal/header"
	"holdfast/node/machine"
)

// minInterval is the shortest interval of a schedule.
const minInterval = time.Second

// maxZones bounds the time zones that are kept. There are about 600.
const maxZones = 1024

// cronParser reads six fields: second, minute, hour, day, month, day of the week.
var cronParser = cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// cronNames are the patterns that have a name.
var cronNames = map[string]string{
	"@yearly": "0 0 0 1 1 *", "@annually": "0 0 0 1 1 *", "@monthly": "0 0 0 1 * *", "@weekly": "0 0 0 * * 0",
	"@daily": "0 0 0 * * *", "@midnight": "0 0 0 * * *", "@hourly": "0 0 * * * *",
}

// timetable says when a schedule fires (ADR-51): once, at intervals, or as a
// cron pattern says. One of the three is set.
type timetable struct {
	at    time.Time
	every time.Duration
	cron  cron.Schedule
	zone  *time.Location // of cron
}

// readTimetable parses the header Nats-Schedule: "@at" with a time, "@every" with an interval, or a
// cron pattern. Only a cron pattern may have a time zone. A nil zone means UTC.
func readTimetable(pattern string, zone *time.Location) (timetable, bool) {
	if text, ok := strings.CutPrefix(pattern, "@at "); ok {
		at, err := time.Parse(time.RFC3339, text)
		return timetable{at: at}, err == nil && zone == nil
	}
	if text, ok := strings.CutPrefix(pattern, "@every "); ok {
		every, err := time.ParseDuration(text)
		return timetable{every: every}, err == nil && zone == nil && every >= minInterval
	}
	if named, ok := cronNames[pattern]; ok {
		pattern = named
	}
	if strings.HasPrefix(pattern, "TZ=") || strings.HasPrefix(pattern, "CRON_TZ=") {
		return timetable{}, false // the parser's own syntax for a zone is not allowed
	}
	if zone == nil {
		zone = time.UTC
	}
	parsed, err := cronParser.Parse(pattern)
	if err != nil {
		return timetable{}, false
	}
	if p, ok := parsed.(*cron.SpecSchedule); ok && slices.Contains([]uint64{p.Second, p.Minute, p.Hour, p.Dom, p.Month, p.Dow}, 0) {
		return timetable{}, false // a field such as "," names no time, and Next would search through years
	}
	return timetable{cron: parsed, zone: zone}, true
}

// next returns the first firing time after timestamp. For a repeating schedule that time is not before
// now, so missed firings are skipped. next returns false if there is no firing within five years.
func (t *timetable) next(timestamp, now int64) (time.Time, bool) {
	switch {
	case t.every > 0:
		next := time.Unix(0, timestamp).UTC().Round(time.Second).Add(t.every)
		if current := time.Unix(0, now).UTC(); next.Before(current) {
			next = current.Round(time.Second).Add(t.every)
		}
		return next, true
	case t.cron != nil:
		next := t.cron.Next(time.Unix(0, timestamp).In(t.zone))
		if current := time.Unix(0, now); !next.IsZero() && next.Before(current) {
			next = t.cron.Next(current.Round(time.Second).In(t.zone))
		}
		return next, !next.IsZero()
	}
	return t.at, true
}

func (t *timetable) repeats() bool { return t.every > 0 || t.cron != nil }

// zones caches the time zones that schedules have named.
type zones struct {
	load func(name string) (*time.Location, error) // nil if no zone is available
	kept map[string]*time.Location
}

// of returns the time zone that a header names, or nil if it names none. It returns false for an
// unknown zone.
func (z *zones) of(header []byte) (*time.Location, bool) {
	if natsheader.Index(header, server.JSScheduleTimeZone) < 0 {
		return nil, true
	}
	name := string(natsheader.Value(header, server.JSScheduleTimeZone))
	if zone := z.kept[name]; zone != nil {
		return zone, true
	}
	if name == "" || z.load == nil {
		return nil, false
	}
	zone, err := z.load(name)
	if err != nil {
		return nil, false
	}
	if len(z.kept) >= maxZones || z.kept == nil {
		z.kept = make(map[string]*time.Location)
	}
	z.kept[name] = zone
	return zone, true
}

// scheduled returns the first due time of a schedule that is stored at timestamp, or its flaw. The
// last result is false for a message that is no schedule.
func (z *zones) scheduled(subject, header []byte, timestamp, now int64) (due int64, flaw machine.ScheduleFlaw, is bool) {
	zone, ok := z.of(header)
	if !ok {
		return 0, machine.ScheduleBadZone, true
	}
	pattern := natsheader.Value(header, server.JSSchedulePattern)
	if len(pattern) == 0 {
		return 0, machine.ScheduleFine, false
	}
	table, ok := readTimetable(string(pattern), zone)
	if !ok {
		return 0, machine.ScheduleBadPattern, true
	}
	next, ok := table.next(timestamp, now)
	switch {
	case !ok:
		return 0, machine.ScheduleBadPattern, true
	case next.IsZero():
		return 0, machine.ScheduleNever, true
	case !server.IsValidPublishSubject(string(subject)):
		// When the schedule ends, its subject would purge all matching messages at once.
		return 0, machine.ScheduleBadPattern, true
	}
	return machine.ScheduleStamp(next), machine.ScheduleFine, true
}
