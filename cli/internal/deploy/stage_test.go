package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/internal/forecast"
	"holdfast/internal/health"
)

// cluster has the responses of the model's nodes to `holdfast definitions --diff`. Package definition tests the real ones.
type cluster struct {
	forecast, outstanding forecast.Report
	silent                bool
	problems              []health.Problem
	harms                 []forecast.Harm
}

func (m *model) Harms(context.Context, *plan.Change) ([]forecast.Harm, error) {
	return m.cluster.harms, nil
}

func (m *model) Forecast(context.Context, *plan.Change, string) (forecast.Report, error) {
	if m.cluster.silent || m.loaded == nil {
		return forecast.Report{}, errors.New("it does not serve")
	}
	return m.cluster.forecast, nil
}

func (m *model) Outstanding(context.Context, string) (forecast.Report, error) {
	return m.cluster.outstanding, nil
}

// pendingOrders is the report for a stream that the cluster would create or update.
func pendingOrders(cause forecast.Cause) forecast.Report {
	const object = `stream "ORDERS"`
	return forecast.Report{Pending: []forecast.Entry{{Text: string(cause) + " " + object, Cause: cause, Object: object}}}
}

func removingOrders(messages int) forecast.Report {
	amount := fmt.Sprintf(": the stream has %d messages", messages)
	return forecast.Report{Removing: []forecast.Entry{{Text: "the new max_age of stream ORDERS removes messages", Amount: amount}}}
}

func hiding(cause forecast.Cause) forecast.Report {
	return forecast.Report{Hidden: []forecast.Entry{{Text: hidden, Cause: cause}}}
}

const (
	orders  = "stream = [{ name = 'ORDERS', max_age = '30d' }]\n"
	shorter = "stream = [{ name = 'ORDERS', max_age = '1d', allow_shrink = true }]\n"
	hidden  = `no client can reach 6 streams, such as "A", of account APP, because the configuration does not serve that account`
)

func TestAChangeThatLosesMessagesNeedsItsFlag(t *testing.T) {
	for name, c := range map[string]struct {
		keys, nats, shown string
		cluster
	}{
		"a lower limit":          {shorter, "", "has 7 messages", cluster{forecast: removingOrders(7)}},
		"the same, unseen":       {shorter, "", "no node can tell", cluster{silent: true}},
		"a renamed account":      {orders, "# renamed", "6 streams", cluster{forecast: hiding("")}},
		"an account, unseen":     {orders, "# renamed", "no node can tell", cluster{silent: true}},
		"a limit of the channel": {orders + "stan.channels.a.max_age = '1h'\n", "", "[stan]", cluster{}},
	} {
		t.Run(name, func(t *testing.T) {
			deployed(t, func(w *world) {
				w.configure(orders + "stan.max_msgs = 5\n")
				w.must(w.deploy(Options{}))
				w.configure(c.keys + "stan.max_msgs = 5\n")
				w.write("nats.conf", "# users\n"+c.nats)
				w.cluster = c.cluster
				for _, dry := range []bool{true, false} {
					w.refused(Options{DryRun: dry}, "--allow-loss")
					if _, losses, _ := strings.Cut(w.out.String(), "THIS HIDES OR DELETES MESSAGES"); !strings.Contains(losses, c.shown) {
						t.Errorf("the plan:\n%s", &w.out)
					}
				}
				w.must(w.deploy(Options{AllowLoss: true}))
			})
		})
	}
}

func TestAnotherStoreNeedsTheFlagOnlyIfNoMajorityHasTheMessages(t *testing.T) {
	deployed(t, func(w *world) {
		stop := func() { w.nodes["n3.test"].atStart, w.nodes["n3.test"].loaded = nil, nil }
		stop()
		w.configure("store = '/var/lib/holdfast' # the default\n")
		w.must(w.deploy(Options{}))
		w.configure("store = 'data'\n")
		w.must(w.deploy(Options{}))
		stop()
		w.configure("store = 'data' # the same\n")
		w.must(w.deploy(Options{DryRun: true}))
		w.configure("store = '/mnt/new'\n")
		w.must(w.deploy(Options{})) // n3 starts first, and the restarts wait for it
		w.expectSettled()
		stop()
		w.node("n2").atStart, w.node("n2").loaded = nil, nil
		w.configure("store = '/mnt/newer'\n")
		w.refused(Options{}, "--allow-loss")
		for _, m := range w.nodes { // then no machine has a forecast
			m.atStart, m.loaded = nil, nil
		}
		w.refused(Options{}, "--allow-loss")
	})
}

func TestStreamsThatAreHiddenAlreadyNeedNoFlag(t *testing.T) {
	deployed(t, func(w *world) {
		w.write("nats.conf", "# more users\n")
		w.cluster = cluster{forecast: hiding(forecast.Harmless)}
		w.must(w.deploy(Options{}))
	})
}

func TestSuccessMeansThatTheDefinitionsAreApplied(t *testing.T) {
	const refusal = `the definition of stream "ORDERS" is not applied: the reason; the remedy`
	deployed(t, func(w *world) {
		fails := func(words string) {
			t.Helper()
			if err := w.deploy(Options{}); err == nil || !strings.Contains(err.Error(), words) || strings.Contains(w.out.String(), "up to date") {
				t.Errorf("got %v, want %q, after:\n%s", err, words, &w.out)
			}
		}
		w.configure(orders)
		w.cluster.forecast.Refused = []forecast.Entry{{Text: refusal}}
		w.refused(Options{AllowLoss: true}, refusal)

		create := pendingOrders(forecast.Create)
		w.cluster = cluster{forecast: create, outstanding: create, problems: []health.Problem{{Kind: health.Definition, Text: refusal}}}
		fails(refusal)
		w.cluster.outstanding = forecast.Report{}
		w.must(w.deploy(Options{}))
		if len(w.did(remote.Reload)) != 1 || !strings.Contains(w.out.String(), "the cluster:\n  create stream \"ORDERS\"\n") {
			t.Errorf("with the same files, the changes are %v, after:\n%s", w.changes, &w.out)
		}

		const drift = "drift: stream \"ORDERS\" stays as it is until its definition is edited"
		drifted := forecast.Report{Differing: []forecast.Entry{{Text: drift, Cause: forecast.Drift}}}
		w.cluster = cluster{forecast: drifted, outstanding: drifted}
		fails(drift)
		w.refused(Options{DryRun: true}, drift)

		w.cluster = cluster{}
		file, err := os.ReadFile(filepath.Join(w.dir, "n2/holdfast.toml"))
		w.must(err)
		w.write("n2/holdfast.toml", strings.Replace(string(file), "30d", "40d", 1))
		w.refused(Options{}, "n1 and n2 have different definitions")
	})
}

func TestTheQuestionShowsEveryChangeOfRandomFilesOnce(t *testing.T) {
	parts := []struct{ format, word string }{
		{"user = [{ name = 'app', password_hash = 'hush%d' }]\n", `user "app"`},
		{"bucket = [{ name = 'flags', history = %d }]\n", `bucket "flags"`},
		{"scrub_mb_per_s = %d\n", "setting scrub_mb_per_s"},
		{"", "file nats.conf"},
	}
	random := rand.New(rand.NewPCG(1, 0))
	deployed(t, func(w *world) {
		values := make([]int, len(parts))
		for range 40 {
			keys, want := "", map[string]int{"n1, n2, n3: warning: a port is open": 1, "hush": 0, "holdfast.toml": 0}
			changes := 0
			for i, part := range parts {
				want[part.word] = 0
				if value := random.IntN(3); random.IntN(3) == 0 && value != values[i] {
					values[i], want[part.word] = value, 1
					changes++
				}
				if part.format == "" {
					w.write("nats.conf", "# users\n"+strings.Repeat("# hush\n", values[i]))
				} else if values[i] > 0 {
					keys += fmt.Sprintf(part.format, values[i])
				}
			}
			w.configure(keys)
			asked := ""
			w.must(w.deploy(Options{Confirm: func(text string) bool { asked = text; return true }}))
			if (asked == "") != (changes == 0) || (changes == 0) != strings.Contains(w.out.String(), "up to date") {
				t.Fatalf("%d changes, and the plan:\n%s%s", changes, asked, &w.out)
			}
			for word, count := range want {
				if changes > 0 && strings.Count(asked, word) != count {
					t.Fatalf("want %q %d times in:\n%s", word, count, asked)
				}
			}
		}
	})
}

func TestWhatTheNodesFindStopsADeploymentWithTheSameWords(t *testing.T) {
	const text = "the words of the node"
	for kind, consent := range map[forecast.Kind]Options{
		forecast.Loss: {AllowLoss: true}, forecast.CutsOffClients: {AllowLoss: true}, forecast.CutsOffHub: {AllowLoss: true},
		forecast.CutsOffSites: {Without: []string{"north"}}, forecast.Notice: {},
	} {
		deployed(t, func(w *world) {
			harm := forecast.NewHarm(kind, text)
			harm.Sites = consent.Without
			w.cluster.harms = []forecast.Harm{harm}
			w.write("nats.conf", "# edited\n")
			if harm.NeedsConsent() {
				w.refused(Options{}, "nothing was changed")
				w.shows(text)
			}
			w.must(w.deploy(consent))
			if strings.Count(w.out.String(), text) != 1 {
				t.Errorf("the plan for a harm of the kind %s:\n%s", kind, &w.out)
			}
		})
	}
}
