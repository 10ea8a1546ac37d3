package integration

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/offline"
	"holdfast/test/tier"
)

// importTrial is a stream that refuses large messages at first, and an export for it.
type importTrial struct {
	*client
	node   *node
	config jetstream.StreamConfig
	stream jetstream.Stream
	lines  []offline.Line
	log    strings.Builder
}

var (
	largeValue                          = strings.Repeat("x", 201)
	plainImport, addImport, purgeImport = offline.Choice{Stream: "*"}, offline.Choice{Stream: "*", Add: true}, offline.Choice{Stream: "*", Purged: true}
)

func newImportTrial(t *testing.T, n *node, name string, history int64, subjects ...string) *importTrial {
	r := &importTrial{client: newClient(t, n), node: n}
	r.config = jetstream.StreamConfig{Name: name, Subjects: subjects, MaxMsgSize: 200, MaxMsgsPerSubject: history}
	r.stream = r.create(r.config)
	return r
}

// export adds a line that was written years ago.
func (r *importTrial) export(numbered bool, subject, value string) {
	at := time.Unix(int64(1e9+len(r.lines)), 0)
	line := offline.Line{Stream: r.config.Name, Subject: subject, Time: &at, Data: []byte(value)}
	if numbered {
		line.Sequence = uint64(1000 + len(r.lines))
	}
	r.lines = append(r.lines, line)
}

// widen lets the stream take large messages, and more subjects.
func (r *importTrial) widen(subjects ...string) {
	r.config.MaxMsgSize, r.config.Subjects = -1, append(r.config.Subjects, subjects...)
	_, err := r.js.UpdateStream(r.ctx, r.config)
	must(r.t, err)
}

func (r *importTrial) run(choice offline.Choice, count int) error {
	fmt.Fprintf(&r.log, "%d lines, %+v: ", count, choice)
	return offline.Import(r.ctx, &r.log, interruptedExport(r.lines, count), r.nc, choice)
}

// runAndDisconnect loses the connection when the stream has handled so many lines.
func (r *importTrial) runAndDisconnect(choice offline.Choice, count int) {
	fmt.Fprintf(&r.log, "%d lines and a lost connection, %+v: ", count, choice)
	r.importAndDisconnect(r.node, &r.log, r.lines[:count], r.config.Subjects[0], choice)
}

// want imports everything, and compares the end of the report.
func (r *importTrial) want(choice offline.Choice, wantErr error, report string) {
	r.t.Helper()
	r.log.Reset()
	if err := r.run(choice, len(r.lines)); !errors.Is(err, wantErr) || !strings.Contains(r.log.String(), report) {
		r.t.Errorf("got %v, want %v and %q\n%s", err, wantErr, report, &r.log)
	}
}

func (r *importTrial) value(subject string) string {
	last, err := r.stream.GetLastMsgForSubject(r.ctx, subject)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return ""
	}
	must(r.t, err)
	return string(last.Data)
}

func TestARepeatedImportTellsOldValuesFromNewOnes(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	refusing := func(t *testing.T, name string, history int64, numbered bool, subject string, values ...string) *importTrial {
		r := newImportTrial(t, n, name, history, subject)
		for _, value := range values {
			r.export(numbered, subject, value)
		}
		r.want(plainImport, offline.ErrIncomplete, "MISSING")
		r.widen()
		return r
	}
	t.Run("the newer value equals an evicted one", func(t *testing.T) {
		r := refusing(t, "KV_A", 1, true, "a", "on", largeValue, "on")
		r.want(addImport, nil, "0 messages imported, 1 already present")
		check(t, "the value", r.value("a"), "on")
	})
	t.Run("the export has no sequences", func(t *testing.T) {
		r := refusing(t, "KV_B", 5, false, "b", largeValue, "new")
		r.want(addImport, nil, "0 messages imported, 1 already present, 1 skipped because")
		check(t, "the value", r.value("b"), "new")
	})
	t.Run("a chunk was refused", func(t *testing.T) {
		r := refusing(t, "OBJ_C", -1, true, "$O.C.C.id", largeValue, "end")
		r.want(addImport, offline.ErrIncomplete, "1 MISSING: they are chunks")
		r.want(purgeImport, offline.ErrIncomplete, "1 MISSING: they are chunks")
	})
	t.Run("the connection was lost", func(t *testing.T) {
		r := newImportTrial(t, n, "KV_D", 5, "d", "other")
		r.export(true, "d", largeValue+"1")
		r.export(true, "d", largeValue+"2")
		r.export(true, "other", "1")
		r.want(plainImport, offline.ErrIncomplete, "2 MISSING")
		r.widen()
		r.runAndDisconnect(addImport, 1)
		r.want(addImport, nil, "1 messages imported, 2 already present\n")
		check(t, "the value", r.value("d"), largeValue+"2")
	})
	t.Run("the stream has got more subjects", func(t *testing.T) {
		r := newImportTrial(t, n, "E", -1, "e.1")
		for i := range 5 {
			r.export(true, fmt.Sprint("e.", i%2), fmt.Sprint(i))
		}
		r.want(plainImport, offline.ErrIncomplete, "2 messages imported, 3 MISSING")
		r.widen("e.0")
		r.want(plainImport, offline.ErrIncomplete, "1 messages imported, 2 already present, 2 MISSING")
		r.want(addImport, nil, "2 messages imported, 3 already present\n")
		r.want(plainImport, nil, "0 messages imported, 5 already present\n")
	})
	t.Run("the bucket has an older and a newer value", func(t *testing.T) {
		r := newImportTrial(t, n, "KV_F", 1, "f.*")
		r.mustPublish("f.lost", "old")
		now := time.Now()
		r.mustPublish("f.kept", "new")
		r.export(true, "f.lost", "exported")
		r.export(true, "f.kept", "exported")
		r.lines[0].Time, r.lines[1].Time = &now, &now
		r.want(addImport, nil, "1 messages imported, 1 skipped because")
		check(t, "the values", r.value("f.lost")+" "+r.value("f.kept"), "exported new")
	})
	t.Run("the exports come one by one", func(t *testing.T) {
		r := newImportTrial(t, n, "KV_G", 1, "g")
		for i := range 3 {
			r.export(true, "g", fmt.Sprint(i))
		}
		all := r.lines
		for _, i := range []int{0, 2, 1} {
			r.lines = all[i : i+1]
			r.want(addImport, nil, "")
		}
		check(t, "the value", r.value("g"), "2")
	})
	t.Run("another file fills a hole", func(t *testing.T) {
		r := newImportTrial(t, n, "H", -1, "h")
		for i := range 4 {
			r.export(true, "h", fmt.Sprint(i))
		}
		all := r.lines
		r.lines = []offline.Line{all[0], all[2], all[3]}
		r.want(plainImport, nil, "3 messages imported")
		r.lines = all
		r.want(addImport, nil, "1 messages imported, 3 already present\n")
		r.want(addImport, nil, "0 messages imported, 4 already present\n")
	})
	t.Run("the newer value was purged", func(t *testing.T) {
		r := newImportTrial(t, n, "KV_I", 5, "i.*")
		r.export(true, "i.a", largeValue)
		r.export(true, "i.a", "new")
		r.export(true, "i.b", "1")
		r.want(plainImport, offline.ErrIncomplete, "1 MISSING")
		r.widen()
		must(t, r.stream.Purge(r.ctx, jetstream.WithPurgeSubject("i.a")))
		r.want(addImport, offline.ErrIncomplete, "1 MISSING: i.a has an older value")
	})
}

// Each seed draws an export, and a series of imports, writes of a client and a change of the bucket's limits.
// The model is that a client's value stays, that no key goes back, and that a successful import leaves each key's last value.
// Values repeat, except where connections are lost: only its contents identify a copy that was never recorded.
func TestNoSeriesOfImportsPutsAnOldValueOverANewerOne(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	for seed := range uint64(60) {
		random, name := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("KV_B", seed)
		key := func(number int) string { return fmt.Sprint(name, ".", number) }
		r := newImportTrial(t, n, name, []int64{1, 2, 64}[seed%3], key(1), key(2), key(3))
		numbered, disconnects := random.IntN(2) == 0, random.IntN(2) == 0
		draw := func() string {
			if disconnects {
				return fmt.Sprint(random.Uint64())
			}
			return fmt.Sprint(random.IntN(2))
		}
		final, written, reached := map[string]string{}, map[string]bool{}, map[string]int{}
		for range 16 {
			subject, value := key(random.IntN(4)), draw()+[]string{"", "", largeValue}[random.IntN(3)]
			r.export(numbered, subject, value)
			final[subject] = value
		}
		const rounds = 8
		wideFrom := 1 + random.IntN(rounds-2)
		for round := range rounds {
			if round == wideFrom {
				r.widen(key(0))
			}
			// Without sequences, an import reports all that is older than the stream's own messages as missing.
			if (numbered || r.info(r.stream).State.LastSeq > 0) && random.IntN(3) == 0 {
				subject := key(1 + random.IntN(3))
				final[subject], written[subject] = draw(), true
				r.mustPublish(subject, final[subject])
				fmt.Fprintf(&r.log, "a client writes %s\n", subject)
			}
			choice, count := []offline.Choice{plainImport, addImport, purgeImport}[random.IntN(3)], min(random.IntN(30), len(r.lines))
			if round == rounds-1 {
				choice, count = addImport, len(r.lines)
			}
			err := errInterrupted
			if disconnects && count < len(r.lines) {
				r.runAndDisconnect(choice, count)
			} else {
				err = r.run(choice, count)
			}
			if err != nil && (round == rounds-1 || !errors.Is(err, errInterrupted) && !errors.Is(err, offline.ErrIncomplete)) {
				t.Fatalf("seed %d: %v\n%s", seed, err, &r.log)
			}
			for subject, want := range final {
				got := r.value(subject)
				if (err == nil || written[subject]) && got != want {
					t.Fatalf("seed %d: %s is %.30q, want %.30q\n%s", seed, subject, got, want, &r.log)
				}
				for got != "" && !written[subject] && (r.lines[reached[subject]].Subject != subject || string(r.lines[reached[subject]].Data) != got) {
					reached[subject]++
					if reached[subject] == len(r.lines) {
						t.Fatalf("seed %d: %s has gone back to %.30q\n%s", seed, subject, got, &r.log)
					}
				}
			}
		}
	}
}
