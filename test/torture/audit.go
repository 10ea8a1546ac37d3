package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// Each of these errors stands for a promise that a year checks.
var (
	errUnaccounted  = errors.New("BROKEN each acknowledged message is there once, or the status reports its loss")
	errWrongHealth  = errors.New("BROKEN nothing is lost or stuck under Healthy, and the remedies lead back to it")
	errNoReturn     = errors.New("BROKEN the site returns without an operator")
	errWrongRestore = errors.New("BROKEN the bucket restores a chosen moment")
	errWrongArchive = errors.New("BROKEN a Healthy member's archive restores the site into a store of the same size")
	promises        = []error{errUnaccounted, errWrongHealth, errNoReturn, errWrongRestore, errWrongArchive}
)

// failed says that an error breaks a promise. It returns nil for nil.
func failed(promise, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", promise, err)
}

// blackoutReport matches the warnings about writes that a founding has lost.
const blackoutReport = `lacks any writes from|may have lacked the last writes`

// lossReport matches the finding that a stream or one of its consumers has lost messages.
func lossReport(stream string) string { return fmt.Sprintf(`stream %q.* has lost`, stream) }

// reports returns nil if every member that is asked has a problem that matches, so that none is Healthy.
func (y *year) reports(pattern string) error {
	for _, n := range y.nodes {
		s, err := n.siteStatus()
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.problems(), regexp.MustCompile(pattern).MatchString) {
			return fmt.Errorf("%s says %q, with %q", n.Name, s.Verdict.Title, s.problems())
		}
	}
	return nil
}

// wasAtRisk reports whether a message was in flight, or acknowledged and not yet archived, when stores were lost.
func (y *year) wasAtRisk(s sent) bool {
	return slices.ContainsFunc(y.risks, func(r span) bool { return s.began < r.to && (s.seq == 0 || s.ended > r.from) })
}

// account returns nil if each acknowledged message is present, or the status reports its loss now or did so earlier.
// A blackout explains only a message that was at risk. limitReport matches the reports that explain any message, or is "".
func (y *year) account(h *history, present map[string]bool, limitReport string) error {
	var lost []string
	patterns := map[string]bool{}
	for _, p := range h.publishers {
		for _, s := range p.all() {
			switch {
			case s.seq == 0 || present[s.id] || y.settled[s.id]:
				continue
			case y.wasAtRisk(s) && y.hasFounded:
			case y.wasAtRisk(s):
				patterns[strings.TrimSuffix(blackoutReport+"|"+limitReport, "|")] = true
			case limitReport != "":
				patterns[limitReport] = true
			default:
				return fmt.Errorf("%s lacks %.40s, which was acknowledged at %.1f s and not at risk since", h.stream, s.id, s.ended.Seconds())
			}
			lost = append(lost, s.id)
		}
	}
	for pattern := range patterns {
		if err := y.reports(pattern); err != nil {
			return fmt.Errorf("%s lacks %d acknowledged messages such as %.40s, and %w", h.stream, len(lost), lost[0], err)
		}
	}
	for _, id := range lost {
		y.settled[id] = true
	}
	if len(lost) > 0 {
		y.note("  %s has lost %d messages, and the status says so", h.stream, len(lost))
	}
	return nil
}

func idsOf(messages []stored) map[string]bool {
	ids := map[string]bool{}
	for _, m := range messages {
		ids[m.id] = true
	}
	return ids
}

// audit compares the site and the hub with the clients' ledger, while nobody publishes.
func (y *year) audit(ctx context.Context) error {
	y.screen.turnOn(ctx)
	defer y.screen.turnOff()
	for _, step := range []struct {
		promise error
		check   func(context.Context) error
	}{
		{errWrongHealth, y.workIsDone}, {errWrongHealth, y.gauge.flush}, {errUnaccounted, y.auditJobs}, {errUnaccounted, y.auditStreams},
		{errUnaccounted, y.auditScreen}, {errWrongHealth, y.auditWatchers}, {errUnaccounted, y.auditHub}, {errUnaccounted, y.auditCloud},
	} {
		if err := patiently(ctx, func() error { return step.check(ctx) }); err != nil {
			return failed(step.promise, err)
		}
	}
	y.hasFounded = false
	if deaths := slices.Concat(y.deaths.all(), y.hub.deaths.all()); len(deaths) > 0 {
		return failed(errNoReturn, fmt.Errorf("processes have ended by themselves: %q", deaths))
	}
	return nil
}

func (y *year) workIsDone(ctx context.Context) error {
	s, err := y.admin.Stream(ctx, workStream)
	if err == nil && s.CachedInfo().State.Msgs > 0 {
		err = fmt.Errorf("%d jobs are still in the queue", s.CachedInfo().State.Msgs)
	}
	return err
}

// auditJobs: a worker has done each job, or it is a dead letter that the status names.
func (y *year) auditJobs(ctx context.Context) error {
	letters, err := leftOver(ctx, y.admin, deadStream)
	if err != nil {
		return err
	}
	if len(letters) > 0 {
		if err := y.reports(`dead letter`); err != nil {
			return fmt.Errorf("there are %d dead letters, and %w", len(letters), err)
		}
	}
	maps.Copy(y.settled, idsOf(letters))
	return y.account(&y.work, y.workers.ids(), lossReport(deadStream))
}

func (y *year) auditStreams(ctx context.Context) error {
	for _, h := range []*history{&y.ledger, &y.settings, &y.readings, &y.gauges} {
		contents, err := contentsOf(ctx, y.admin, h.stream, "")
		if err != nil {
			return err
		}
		h.contents = map[string][]stored{"": contents}
		var v verdict
		v.checkTwice(h)
		if err := errors.Join(v.err(), y.account(h, idsOf(contents), "")); err != nil {
			return err
		}
	}
	return nil
}

func (y *year) auditWatchers(context.Context) error {
	kept := idsOf(y.settings.contents[""])
	atRisk := y.atRisk(&y.settings)
	for _, w := range y.watchers {
		for key := range w.keys.Range {
			if id := key.(string); atRisk[id] && !kept[id] { // the manual asks for a new watcher then
				w.keys.Clear()
				return errors.Join(fmt.Errorf("the watcher at %s has the lost key %s", w.name, id), w.js.Conn().ForceReconnect())
			}
		}
		for _, m := range y.settings.contents[""] {
			if _, has := w.keys.Load(m.id); !has {
				return fmt.Errorf("the watcher at %s lacks the key %s", w.name, m.id)
			}
		}
	}
	return nil
}

// auditHub: the hub has the site's ledger, once and in order. It may also have messages that the site has lost, and has
// those twice that their publisher has then sent again, or that a survivor did not know to be committed.
func (y *year) auditHub(ctx context.Context) error {
	kept := y.ledger.contents[""]
	copied, err := contentsOf(ctx, y.hubAdmin, hubStream, "")
	if err != nil {
		return err
	}
	atHub := idsOf(copied)
	if at := slices.IndexFunc(kept, func(m stored) bool { return !atHub[m.id] }); at >= 0 {
		return fmt.Errorf("the hub lacks %s, which is message %d of the site's %d", kept[at].id, kept[at].seq, len(kept))
	}
	atRisk := y.atRisk(&y.ledger)
	safe := func(all []stored) []stored {
		return slices.DeleteFunc(slices.Clone(all), func(m stored) bool { return atRisk[m.id] })
	}
	var v verdict
	v.checkCopy(safe(kept), safe(copied))
	return v.err()
}

func (y *year) atRisk(h *history) map[string]bool {
	atRisk := map[string]bool{}
	for _, p := range h.publishers {
		for _, s := range p.all() {
			atRisk[s.id] = y.wasAtRisk(s)
		}
	}
	return atRisk
}

// awaitArchives waits until a target of every member's archive has all that was acknowledged before the call. It returns
// the archive's time.
func (y *year) awaitArchives(ctx context.Context, target string) (at time.Time, err error) {
	// A status that is newer than the first one was made after the call.
	first, commits := map[*node]float64{}, map[*node]uint64{}
	cannotWrite := func(n *node) bool { return target == "dir" && n == y.withoutArchive }
	writers := slices.DeleteFunc(slices.Clone(y.nodes), cannotWrite)
	err = patiently(ctx, func() error {
		var errs []error
		var archived []uint64
		for _, n := range y.nodes {
			s, err := n.siteStatus()
			if err != nil {
				return err
			}
			switch {
			case first[n] == 0:
				first[n] = s.UptimeSeconds
			case commits[n] == 0 && s.UptimeSeconds != first[n]:
				commits[n] = s.Commit
			}
			for _, a := range s.Archives {
				if a.Target == target && !cannotWrite(n) {
					archived, at = append(archived, a.Index), a.Time
				}
			}
			errs = append(errs, fmt.Errorf("%s says %q, and archives %+v", n.Name, s.problems(), s.Archives))
		}
		if len(commits) < len(y.nodes) || len(archived) < len(writers) || slices.Min(archived) < slices.Max(slices.Collect(maps.Values(commits))) {
			return fmt.Errorf("archive.%s does not catch up: %w", target, errors.Join(errs...))
		}
		return nil
	})
	return at, failed(errWrongHealth, err)
}

// moment is a time that the status has printed for the bucket, with the ledger of that time.
type moment struct {
	at     time.Time
	ledger []stored
}

// chooseMoment needs a ledger that has had no message for some seconds, because the status prints whole seconds. A purge of
// another stream gives the archive a later entry.
func (y *year) chooseMoment(ctx context.Context) (m moment, err error) {
	err = patiently(ctx, func() (err error) {
		m.ledger, err = contentsOf(ctx, y.admin, ledgerStream, "")
		return err
	})
	if err := errors.Join(err, y.purge(ctx, eventsStream)); err != nil {
		return m, failed(errWrongHealth, err)
	}
	m.at, err = y.awaitArchives(ctx, "url")
	return m, err
}

// offeredChain matches the choices of a restore for a time that the clocks have shown twice.
var offeredChain = regexp.MustCompile(`--chain (\S+)  for`)

// auditBucket restores a moment at the workstation, with a time in one of the forms that Holdfast prints.
func (y *year) auditBucket(ctx context.Context, m moment, layout string) error {
	at := m.at.UTC().Format(layout)
	err := y.restores(ctx, m, "--time", at)
	if err == nil {
		return nil
	}
	for _, choice := range offeredChain.FindAllStringSubmatch(err.Error(), -1) {
		choiceErr := y.restores(ctx, m, "--time", at, "--chain", choice[1])
		if choiceErr == nil {
			return nil
		}
		err = errors.Join(err, choiceErr)
	}
	return failed(errWrongRestore, err)
}

func (y *year) restores(ctx context.Context, m moment, choice ...string) error {
	config := fmt.Sprintf("store = \"restored\"\n[archive]\nurl = %q\nendpoint = %q\npath_style = true\ncredentials_file = \"s3.secret\"\n", bucketURL, y.bucket.url)
	file := y.directory("vault")
	if err := errors.Join(os.RemoveAll(y.directory("restored")), os.WriteFile(file, []byte(config), 0o600)); err != nil {
		return err
	}
	words := append([]string{"restore", "--archive", bucketURL, "--identity", "authority/backup.key", "--config", file}, choice...)
	if _, err := y.holdfast(ctx, servers.Here(), y.directory(), words...); err != nil {
		return err
	}
	restored, err := y.ledgerIn(ctx, "restored")
	if err == nil && !slices.Equal(restored, m.ledger) {
		err = fmt.Errorf("%q gives a ledger of %d messages, which differs from that of %d at the moment", choice, len(restored), len(m.ledger))
	}
	return err
}

// ledgerIn exports the ledger from a store at the workstation.
func (y *year) ledgerIn(ctx context.Context, store string) (restored []stored, err error) {
	export, err := y.holdfast(ctx, servers.Here(), y.directory(), "inspect", "--store", store, "--stream", ledgerStream, "--export", "-")
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(export) {
		var message struct {
			Sequence uint64
			Subject  string
			Data     []byte
		}
		if err := json.Unmarshal(line, &message); err != nil {
			return nil, err
		}
		if message.Sequence > 0 {
			restored = append(restored, stored{seq: message.Sequence, subject: message.Subject, id: idOf(message.Data)})
		}
	}
	return restored, nil
}

// streamSize returns the number of messages in a stream.
func (y *year) streamSize(ctx context.Context, name string) (size uint64, err error) {
	err = y.withStream(ctx, name, func(s jetstream.Stream) error {
		size = s.CachedInfo().State.Msgs
		return nil
	})
	return size, err
}
