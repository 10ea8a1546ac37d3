package integration

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/offline"
	"holdfast/test/tier"
)

const (
	rollupAll = "NATS/1.0\r\nNats-Rollup: all\r\n\r\n"
	rollupSub = "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"
)

// newRestoredTrial creates a stream with the subjects NAME.*.
func newRestoredTrial(t *testing.T, n *node, config jetstream.StreamConfig) *importTrial {
	config.Subjects, config.AllowRollup = []string{config.Name + ".*"}, true
	r := &importTrial{client: newClient(t, n), node: n, config: config}
	r.stream = r.create(config)
	return r
}

// lose adds a line that was written just now, and that the stream lacks.
func (r *importTrial) lose(key, value, header string) {
	r.export(true, r.config.Name+"."+key, value)
	line := &r.lines[len(r.lines)-1]
	line.Time, line.Header = new(time.Now()), []byte(header)
}

// write publishes without a header, so that all messages have the same overhead.
func (r *importTrial) write(key, value string) {
	_, err := r.js.Publish(r.ctx, r.config.Name+"."+key, []byte(value))
	must(r.t, err)
}

// wantPayloads compares the stream's messages. A star follows each one that has MQTT's retain mark.
func (r *importTrial) wantPayloads(want string) {
	r.t.Helper()
	all := r.readAll(r.stream)
	var got []string
	for _, sequence := range slices.Sorted(maps.Keys(all)) {
		m, err := r.stream.GetMsg(r.ctx, sequence)
		must(r.t, err)
		got = append(got, string(m.Data)+strings.Repeat("*", len(m.Header["Mqtt-Retain"])))
	}
	check(r.t, "the messages", strings.Join(got, " "), want)
}

// restoreFirstOfThree exports the messages 1 to 3. The stream has the original of 1, and the newer messages 4 and 5.
func (r *importTrial) restoreFirstOfThree() {
	r.write("a", "1")
	for i, value := range []string{"1", "2", "3"} {
		r.lose("a", value, "")
		r.lines[i].Sequence = uint64(i + 1)
	}
	original, err := r.stream.GetMsg(r.ctx, 1)
	must(r.t, err)
	r.lines[0].Time = &original.Time
	r.write("a", "4")
	r.write("a", "5")
}

func TestAnImportWarnsOnlyOfOtherExports(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const warning = "has had an import of other exports"
	r := newRestoredTrial(t, startCluster(t, 1).nodes[0], jetstream.StreamConfig{Name: "S"})
	r.restoreFirstOfThree()
	r.want(purgeImport, nil, "2 messages imported, 1 already present\n")
	must(t, r.stream.DeleteMsg(r.ctx, 1))
	r.want(purgeImport, nil, "1 messages imported, 2 already present\n")
	check(t, "a warning for the same export", strings.Contains(r.log.String(), warning), false)
	r.lines = nil
	r.lose("a", "other", "")
	r.want(purgeImport, nil, warning)
}

func TestAnImportKeepsNewerMessagesAndReplacesOlderOnes(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	for flag, choice := range map[string]offline.Choice{"add": addImport, "purged": purgeImport} {
		run := func(name string, config jetstream.StreamConfig, test func(*importTrial)) {
			t.Run(flag+"/"+name, func(t *testing.T) {
				config.Name += flag + strings.ReplaceAll(name, " ", "_")
				test(newRestoredTrial(t, n, config))
			})
		}
		for name, header := range map[string]string{"a rollup of all": rollupAll, "a rollup of a subject": rollupSub} {
			run(name, jetstream.StreamConfig{}, func(r *importTrial) {
				r.lose("a", "first", "")
				r.lose("a", "rollup", header)
				r.write("a", "new")
				r.wantError(r.run(choice, 1), errInterrupted, "the import") // a copy now hides the newer message
				r.want(choice, nil, "1 messages imported")
				r.wantPayloads("new first rollup")
			})
		}
		run("a ring with a newer message", jetstream.StreamConfig{MaxMsgs: 2}, func(r *importTrial) {
			r.lose("a", "1", "")
			r.lose("a", "2", "")
			r.write("b", "new")
			for range 2 {
				r.want(choice, offline.ErrIncomplete, "1 MISSING: they would push out newer messages")
				r.wantPayloads("new 1")
			}
		})
		for name, limits := range map[string]jetstream.StreamConfig{"msgs": {MaxMsgs: 3}, "bytes": {MaxBytes: int64(3 * (30 + len(flag+"a_full_ring_by_bytes.a") + 1))}} {
			run("a full ring by "+name, limits, func(r *importTrial) {
				for _, value := range []string{"x", "y", "z"} {
					r.write("a", value)
				}
				for _, value := range []string{"1", "2", "3"} {
					r.lose("a", value, "")
				}
				r.write("a", "n")
				r.want(choice, offline.ErrIncomplete, "2 messages imported, 1 MISSING: they would push out newer messages")
				r.wantPayloads("n 1 2")
			})
		}
		for name, limits := range map[string]jetstream.StreamConfig{"msgs": {MaxMsgs: 4}, "bytes": {MaxBytes: int64(4 * (30 + len(flag+"an_original_by_bytes.a") + 1))}} {
			run("an original by "+name, limits, func(r *importTrial) {
				r.restoreFirstOfThree()
				r.want(choice, offline.ErrIncomplete, "1 messages imported, 1 already present, 1 MISSING: they would push out")
				r.wantPayloads("1 4 5 2")
				r.config.MaxMsgs, r.config.MaxBytes = -1, -1
				r.widen()
				r.want(choice, nil, "1 messages imported, 2 already present\n")
				r.wantPayloads("1 4 5 2 3")
			})
		}
		run("a ring with older messages", jetstream.StreamConfig{MaxMsgs: 2}, func(r *importTrial) {
			r.write("a", "old")
			r.write("a", "old")
			for _, value := range []string{"1", "2", "3"} {
				r.lose("a", value, "")
			}
			r.runAndDisconnect(choice, 1) // the unrecorded copy is no newer message
			r.want(choice, nil, "2 messages imported")
			r.wantPayloads("2 3")
		})
		run("a limit for each subject", jetstream.StreamConfig{MaxMsgsPerSubject: 2}, func(r *importTrial) {
			r.lose("a", "1", "")
			r.lose("a", "2", "")
			r.lose("b", "3", "")
			r.write("a", "new")
			r.want(choice, offline.ErrIncomplete, "2 MISSING: they could push out newer messages")
			r.wantPayloads("new 3")
		})
		run("an older value", jetstream.StreamConfig{Name: "KV_", MaxMsgsPerSubject: 1}, func(r *importTrial) {
			r.write("k", "v1")
			r.lose("k", "v2", "")
			r.want(choice, nil, "1 messages imported\n")
			r.wantPayloads("v2")
		})
	}
	t.Run("the clocks were set back after the purge", func(t *testing.T) {
		r := newRestoredTrial(t, n, jetstream.StreamConfig{Name: "KV_CLOCK", MaxMsgsPerSubject: 1})
		r.write("k", "old")
		r.lose("k", "old", "")
		r.lines[0].Sequence, r.lines[0].Time = 1, new(time.Now().Add(time.Hour))
		r.write("k", "new")
		r.want(purgeImport, nil, "1 skipped because")
		r.wantPayloads("new")
	})
	t.Run("a copy hides the message from after the clocks were set back", func(t *testing.T) {
		r := newRestoredTrial(t, n, jetstream.StreamConfig{Name: "HIDDEN", MaxMsgs: 2})
		for i, value := range []string{"1", "2"} {
			r.write("k", value)
			r.lose("k", value, "")
			r.lines[i].Sequence, r.lines[i].Time = uint64(i+1), new(time.Now().Add(time.Hour))
		}
		must(t, r.stream.Purge(r.ctx))
		r.write("k", "new")
		r.wantError(r.run(purgeImport, 1), errInterrupted, "the import")
		r.want(purgeImport, offline.ErrIncomplete, "1 MISSING")
		r.wantPayloads("new 1")
	})
	t.Run("a rollup removes older messages", func(t *testing.T) {
		r := newRestoredTrial(t, n, jetstream.StreamConfig{Name: "OLDER"})
		r.write("a", "old")
		r.lose("b", "all", rollupAll)
		r.want(addImport, nil, "1 messages imported")
		r.lose("b", "sub", rollupSub)
		r.write("c", "new")
		r.want(addImport, nil, "1 messages imported")
		r.wantPayloads("new sub")
	})
}

func TestAnImportFindsTheMessagesThatItCannotPublish(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	exportStored := func(r *importTrial, sequence uint64) {
		m, err := r.stream.GetMsg(r.ctx, sequence)
		must(r.t, err)
		header := "NATS/1.0\r\n"
		for name, values := range m.Header {
			header += name + ": " + values[0] + "\r\n"
		}
		r.lines = append(r.lines, offline.Line{Stream: r.config.Name, Sequence: sequence, Time: &m.Time, Subject: m.Subject, Header: []byte(header + "\r\n"), Data: m.Data})
	}
	t.Run("a source has copied them", func(t *testing.T) {
		origin := newRestoredTrial(t, n, jetstream.StreamConfig{Name: "SITE"})
		r := newRestoredTrial(t, n, jetstream.StreamConfig{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "SITE"}}})
		for range 3 {
			origin.write("a", "same")
		}
		r.awaitCount("ALL", 3)
		for sequence := range uint64(3) {
			exportStored(r, sequence+1)
		}
		r.want(addImport, nil, "0 messages imported, 3 already present\n")
		r.lines[2].Sequence = 9 // a restored stream copies its sources again in another order
		r.want(addImport, nil, "0 messages imported, 3 already present\n")
		must(t, r.stream.DeleteMsg(r.ctx, 2))
		r.want(addImport, offline.ErrIncomplete, "2 already present, 1 MISSING")
	})
	t.Run("the stream has transformed them", func(t *testing.T) {
		r := newRestoredTrial(t, n, jetstream.StreamConfig{Name: "T", SubjectTransform: &jetstream.SubjectTransformConfig{Source: "T.*", Destination: "U.{{wildcard(1)}}"}})
		r.write("a", "1")
		exportStored(r, 1)
		r.lines = append(r.lines, offline.Line{Stream: sitelink.ReportStreamName, Sequence: 1, Subject: "report"})
		r.want(addImport, nil, "0 messages imported, 1 already present\n")
	})
}

func TestAnImportNamesTheRemedyAfterASecondPurge(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	r := newRestoredTrial(t, startCluster(t, 1).nodes[0], jetstream.StreamConfig{Name: "S"})
	r.lose("a", "1", "")
	r.want(purgeImport, nil, "1 messages imported")
	must(t, r.stream.Purge(r.ctx))
	r.want(purgeImport, offline.ErrIncomplete, "delete the bucket holdfast_imports")
	must(t, r.js.DeleteKeyValue(r.ctx, "holdfast_imports"))
	r.want(purgeImport, nil, "1 messages imported")
	r.wantPayloads("1")
}
