package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/bundle"
	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
)

// These texts stand for changes that pass every check.
const (
	wrongAuthority = "wrong"           // as hub.authority: the next dial fails, and a reload keeps the uplink
	dropsUplink    = "# no uplink\n"   // in nats.conf: a reload ends the uplink
	closesTunnel   = "# no tunnel\n"   // in nats.conf: open connections stay, and no new one begins
	refusedProgram = "fails its check" // as the program
)

// inbox is the model of a machine's bundle.
type inbox struct {
	received   int // bytes
	crossed    int // all bytes that have come through the uplink
	cutAt      int // the next upload ends for good at this size, unless it is 0
	offers     bool
	firewalled bool
}

func (m *model) Received(context.Context, *bundle.Bundle) (int, error) { return m.received, nil }

func (m *model) Send(_ context.Context, b *bundle.Bundle, progress func(int)) error {
	for progress(m.received); m.received < len(b.Content); progress(m.received) {
		m.received++
		m.crossed++
		if m.received == m.cutAt {
			return errLost
		}
	}
	return nil
}

func (m *model) Offer(_ context.Context, b *bundle.Bundle, meanwhile func()) error {
	m.offers = m.received == len(b.Content)
	meanwhile()
	m.offers = false
	return nil
}

func (m *model) Fetch(_ context.Context, b *bundle.Bundle, host string) error {
	if m.firewalled || !m.nodes[host].offers {
		return errors.New("connection refused")
	}
	m.received = len(b.Content)
	return nil
}

func (m *model) checkRelease(c *plan.Change) error {
	if c.Delivery != plan.Delivered {
		return nil
	}
	b, err := bundle.Of(c)
	switch {
	case err != nil || m.received != len(b.Content):
		return errors.New("it lacks the bundle")
	case string(c.Files[plan.ProgramFile].Content) == refusedProgram:
		return errors.New("the new release refuses the files")
	}
	return nil
}

func (m *model) Probe(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.acceptsTunnel() {
		return errors.New("the tunnel is off")
	}
	return nil
}

func hasText(files map[string]plan.Found, name, text string) bool {
	return strings.Contains(string(files[plan.ConfigDirectory+name].Content), text)
}

func (m *model) hasUplink() bool {
	return m.serves() && !hasText(m.atStart, "holdfast.toml", wrongAuthority) && !hasText(m.loaded, "nats.conf", dropsUplink)
}

func (w *world) anyNode(has func(*model) bool) bool {
	return slices.ContainsFunc(w.members, func(name string) bool { return has(w.node(name)) })
}

func (w *world) acceptsTunnel() bool {
	return w.anyNode(func(m *model) bool { return m.hasUplink() && !hasText(m.loaded, "nats.conf", closesTunnel) })
}

// tunneled is the model of a session through the uplink of any member.
type tunneled struct{ *model }

// reach ends all sessions of a site that has no uplink. It returns when a real session would have given up.
func (t tunneled) reach() {
	t.mu.Lock()
	lost := t.connected && !t.anyNode((*model).hasUplink)
	if lost {
		t.all((*model).disconnect)()
	}
	t.mu.Unlock()
	if lost {
		time.Sleep(t.terms.Timeout)
	}
}

func (t tunneled) Do(ctx context.Context, action remote.Action) error {
	t.reach()
	return t.model.Do(ctx, action)
}

func (t tunneled) Service(ctx context.Context, monitors []string) (plan.Service, error) {
	t.reach()
	service, err := t.model.Service(ctx, monitors)
	t.mu.Lock()
	defer t.mu.Unlock()
	if service.Status != nil {
		service.Status.Uplinks = []plan.Uplink{{Configured: 1}}
		if t.hasUplink() {
			service.Status.Uplinks[0].Connected = 1
		}
	}
	return service, err
}

func (t tunneled) Facts(ctx context.Context) (*plan.Machine, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	facts, err := t.model.Facts(ctx)
	facts.HostKeys = []string{"ssh-ed25519 " + t.name}
	return facts, err
}

func (w *world) deployVia(program string, options Options) error {
	w.changes = nil
	w.out.Reset()
	options.Directory, options.Via, options.Timeout, options.Out = w.dir, "hub", time.Minute, &terminal{out: &w.out}
	if options.Confirm == nil {
		options.Confirm = func(plan string) bool { fmt.Fprintln(&w.out, plan); return true }
	}
	release := &plan.Release{Name: "next", Arch: "amd64", Files: plan.Files{plan.ProgramFile: plan.NewFile([]byte(program), 0o755)}}
	return run(w.Context(), options, []*plan.Release{release}, func(ctx context.Context, host string) (machine, error) {
		m := w.nodes[host]
		if m.Probe(ctx) != nil {
			return nil, &remote.UnreachableError{Reason: "north is offline", Offline: true}
		}
		m.connect()
		return &tunneled{m}, nil
	})
}

func (w *world) invite(authority, keys string) {
	w.configure(fmt.Sprintf("%shub.site = 'north'\nhub.authority = %q\n", keys, authority))
}

// invited runs a test on a site that has an uplink.
func invited(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.invite("first", "")
		w.must(w.deploy(Options{}))
		test(w)
	})
}

func (w *world) bytesCrossed() (sum int) {
	for _, m := range w.nodes {
		sum += m.crossed
	}
	return sum
}

func TestAChangeStaysOnlyIfEveryUplinkAndTheTunnelSurviveIt(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			invited(t, func(w *world) {
				random := rand.New(rand.NewPCG(seed, 0))
				for round := range 6 {
					w.tryRandomChangeVia(random, round)
				}
			})
		})
	}
}

func (w *world) tryRandomChangeVia(random *rand.Rand, round int) {
	old := w.versions()
	authority := []string{"first", fmt.Sprint(round), wrongAuthority}[random.IntN(3)]
	mb := []string{"99", fmt.Sprint(100 + round), fmt.Sprint(100 + round), failingLimit}[random.IntN(4)]
	extra := []string{"", "", dropsUplink, closesTunnel}[random.IntN(4)]
	w.invite(authority, "store_limit_mb = "+mb+"\n")
	w.write("nats.conf", fmt.Sprintf("# users %d\n%s", round, extra))
	harmless := authority != wrongAuthority && mb != failingLimit && extra == ""

	faulty := random.IntN(3) == 0
	if faulty {
		fault := []func(*model){(*model).disconnect, (*model).cutPower}[random.IntN(2)]
		victim := w.node(memberNames[random.IntN(len(memberNames))])
		w.faultAt, w.fault = 1+random.IntN(12), []func(){func() { fault(victim) }, w.all(fault)}[random.IntN(2)] // before any confirmation
	}
	err := w.deployVia("program", Options{})
	w.fault = nil
	reported := w.versions() // the report must be true at once
	w.leaveAlone()

	switch {
	case !slices.Equal(reported, w.versions()):
		w.Fatalf("the machines changed from %q to %q after the report %v", reported, w.versions(), err)
	case err == nil && (!harmless || slices.Equal(reported, old)), err != nil && harmless && !faulty:
		w.Fatalf("got %v for %q with the authority %s\n%s", err, reported, authority, &w.out)
	case err != nil && (!slices.Equal(reported, old) || !strings.Contains(err.Error(), "all machines have their old files")):
		w.Fatalf("the machines went from %q to %q, and deploy said: %v\n%s", old, reported, err, &w.out)
	case !w.acceptsTunnel() || w.anyNode(func(m *model) bool { return !m.hasUplink() || hasText(m.files, "holdfast.toml", wrongAuthority) }):
		w.Fatalf("an uplink is lost, now or at the next dial: %v\n%s", err, &w.out)
	}
}

func TestABadInvitationStopsAtTheFirstMember(t *testing.T) {
	invited(t, func(w *world) {
		w.invite(wrongAuthority, "")
		err := w.deployVia("program", Options{})
		if !strings.Contains(fmt.Sprint(err), "the uplink of n2 has not returned") || !slices.Equal(w.did(remote.Restart), []string{"n2"}) {
			t.Errorf("got %v after %v", err, w.changes)
		}
	})
}

func TestASiteThatStaysAwayIsNotReportedAsTakenBack(t *testing.T) {
	invited(t, func(w *world) {
		w.write("nats.conf", "# more users\n")
		w.faultAt, w.fault = 9, w.all(func(m *model) { m.fails = true; m.cutPower() })
		err := w.deployVia("program", Options{})
		if !strings.Contains(fmt.Sprint(err), "n1 (n1.test): it is still unreachable") {
			t.Errorf("got %v", err)
		}
		err = w.deployVia("program", Options{})
		if _, offline := errors.AsType[*offlineError](err); !offline {
			t.Errorf("the next run got %v", err)
		}
	})
}

func TestAReleaseCrossesOnceAndOnlyAfterTheQuestion(t *testing.T) {
	invited(t, func(w *world) {
		w.must(w.deployVia("upgrade", Options{DryRun: true}))
		err := w.deployVia("upgrade", Options{Confirm: func(string) bool { return false }})
		if !errors.Is(err, errDeclined) || w.bytesCrossed() > 0 {
			t.Fatalf("got %v after %d bytes", err, w.bytesCrossed())
		}

		w.node("n2").received, w.node("n2").cutAt = 10, 50 // of an earlier run
		err = w.deployVia("upgrade", Options{})
		if !strings.Contains(fmt.Sprint(err), "the next run continues") || len(w.changes) > 0 {
			t.Fatalf("got %v after %v", err, w.changes)
		}
		w.must(w.deployVia("upgrade", Options{}))
		if size := w.node("n1").received; w.bytesCrossed() != size-10 || len(w.did(remote.Restart)) != 3 || !strings.Contains(w.out.String(), "n2: has 0.0 of") {
			t.Errorf("%d bytes have crossed for a bundle of %d:\n%s", w.bytesCrossed(), size, &w.out)
		}
	})
}

func TestAMemberBehindAFirewallGetsTheReleaseThroughTheUplink(t *testing.T) {
	invited(t, func(w *world) {
		w.node("n3").firewalled = true
		w.must(w.deployVia("upgrade", Options{}))
		const want = "n3: the release crosses the uplink again, because the copy from port 7423 of n1 has failed: connection refused"
		if w.bytesCrossed() != 2*w.node("n1").received || !strings.Contains(w.out.String(), want) {
			t.Errorf("%d bytes have crossed:\n%s", w.bytesCrossed(), &w.out)
		}
	})
}

func TestADeliveredReleaseChecksTheFilesBeforeAnyChange(t *testing.T) {
	invited(t, func(w *world) {
		err := w.deployVia(refusedProgram, Options{})
		if !strings.Contains(fmt.Sprint(err), "the new release refuses the files") || len(w.changes) > 0 {
			t.Errorf("got %v after %v", err, w.changes)
		}
	})
}

func TestThePlanSaysWhenTheUplinkHasNoWayBack(t *testing.T) {
	invited(t, func(w *world) {
		delete(w.node("n3").files, plan.ConfigFile)
		w.must(w.deployVia("program", Options{DryRun: true}))
		if !strings.Contains(w.out.String(), "not taken back if it fails.\nIf the uplink does not return") {
			t.Errorf("the plan:\n%s", &w.out)
		}
	})
}

func TestADeploymentRecordsTheHostKeysAndKeepsOtherLines(t *testing.T) {
	invited(t, func(w *world) {
		w.write("known_hosts", "n1.north ssh-rsa replaced\nn4.north ssh-rsa added\n")
		w.must(w.deployVia("program", Options{}))
		const want = "n4.north ssh-rsa added\nn1.north ssh-ed25519 n1\nn2.north ssh-ed25519 n2\nn3.north ssh-ed25519 n3\n"
		if got, err := os.ReadFile(filepath.Join(w.dir, "known_hosts")); string(got) != want {
			t.Errorf("got %q (%v)", got, err)
		}
	})
}
