package deploy

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts/fate"
)

const needsAllowLoss = "pass --allow-loss"

func (m *model) Places(_ context.Context, c *plan.Change) (map[string]forecast.Place, error) {
	places := map[string]forecast.Place{}
	for _, dir := range c.Paths() {
		for parent, its := range m.fates {
			if strings.HasPrefix(dir, parent) {
				places[dir] = forecast.Place{Fate: its, Reason: "is " + string(its)}
			}
		}
		if strings.HasPrefix(dir, "/unmounted/") {
			places[dir] = forecast.Place{MissingDisk: "mount it"}
		}
		if strings.HasPrefix(dir, "/small/") {
			places[dir] = forecast.Place{FreeBytes: new(int64(modelStoreBytes - 1<<20))}
		}
	}
	return places, nil
}

func TestAPlaceThatNoBootKeepsIsRefusedOrNeedsTheFlag(t *testing.T) {
	fates := map[string]fate.Fate{"/var/tmp/": fate.Private, "/home/": fate.Hidden, "/run/": fate.InMemory, "/unsure/": "unknown"}
	const ram = "ram_disk_mb = 64\n"
	const firstInstallation = "first"
	for _, test := range []struct{ before, after, refusal string }{
		{firstInstallation, "store = '/var/tmp/s'\n", "choose another directory"},
		{firstInstallation, "store = '/home/pi/s'\n", "choose another directory"},
		{"", "archive.dir = '/home/pi/a'\n", "choose another directory"},
		{firstInstallation, "store = '/unsure/s'\n", needsAllowLoss},
		{firstInstallation, ram + "archive.dir = '/run/a'\n", needsAllowLoss},
		{firstInstallation, ram + "store = '/unsure/s'\narchive.dir = '/srv/a'\n", ""},
		{firstInstallation, ram + "archive.dir = '/unsure/a'\n", needsAllowLoss},
		{"", "store = '/unsure/s'\n", needsAllowLoss},
		{"", "archive.dir = '/var/tmp/a'\n", "choose another directory"},
		{"", "archive.dir = '/run/a'\n", ""}, // the stores last
		{"", "store = '/run/s'\n", needsAllowLoss},
		{"", "store = '/small/s'\n", "has 49 MiB free, and the present store takes 50 MiB"},
		{firstInstallation, "store = '/small/s'\n", ""},
		{"", "store = '/unmounted/s'\n", "may have an older store"},
		{"", "store_key_file = '/run/store.secret'\n", needsAllowLoss},
		{firstInstallation, "store_key_file = '/run/store.secret'\n", needsAllowLoss},
		{firstInstallation, "store_key_file = '/run/credentials/holdfast.service/key'\n", ""},
		{"", "store_limit_mb = 49\n", needsAllowLoss},
		{"", "store_limit_mb = 50\n", ""},
		{ramDiskKeys, strings.Replace(ramDiskKeys, "64", "49", 1), needsAllowLoss},
		{"archive.dir = '/run/a'\n", ram + "store = '/ram'\narchive.dir = '/run/a'\n", needsAllowLoss},
		{ramDiskKeys, ram + "archive.dir = '/run/a'\n", needsAllowLoss},
		{ramDiskKeys, ram, needsAllowLoss},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("%+v", test)
			w := newWorld(t)
			w.fates = fates
			if test.before != firstInstallation {
				w.configure(test.before)
				w.must(w.deploy(Options{}))
			}
			w.configure(test.after)
			if test.refusal != "" {
				w.refused(Options{AllowLoss: test.refusal != needsAllowLoss}, test.refusal)
			}
			if test.refusal == "" || test.refusal == needsAllowLoss {
				w.must(w.deploy(Options{AllowLoss: test.refusal != ""}))
			}
		})
	}
}

func TestAPlaceThatTheSiteHadBlocksNoChangeAndShowsUntilItsRemedy(t *testing.T) {
	deployed(t, func(w *world) {
		w.fates = map[string]fate.Fate{"/var/lib/": fate.Private}
		w.refused(Options{DryRun: true}, "n1: store /var/lib/holdfast is private")
		w.setLimit("99")
		w.failsWith("before this run too")
		if len(w.did(remote.Confirm)) != len(memberNames) {
			t.Errorf("the changes: %v", w.changes)
		}
		w.configure("store = '/mnt/new'\n")
		w.must(w.deploy(Options{}))
	})
}

func TestARestartThatErasesTheOnlyCopyNeedsTheFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, memberNames[:1])
		w.must(w.deploy(Options{}))
		w.fates = map[string]fate.Fate{"/var/lib/": fate.Private}
		w.setLimit("99")
		w.refused(Options{}, needsAllowLoss)
		w.shows("THIS HIDES OR DELETES MESSAGES", "a restart deletes its messages")
	})
}

func TestADiskThatWillHideTheStoreIsNoSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure("store = '/unmounted/s'\n")
		w.must(w.deploy(Options{}))
		w.failsWith("the next boot mounts a disk over the files in store /unmounted/s")
	})
}

func TestASiteWithoutStoresLeavesItsArchiveOnlyWithTheFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure(ramDiskKeys)
		w.must(w.deploy(Options{}))
		w.all(func(m *model) {
			m.atStart, m.loaded = nil, nil
			m.store = plan.BlankStore
			m.archivedAt = time.Time{}
		})()
		w.configure("ram_disk_mb = 64\narchive.dir = '/srv/other'\n")
		w.refused(Options{}, needsAllowLoss)
		w.shows("the site starts empty, without the data")
		w.must(w.deploy(Options{AllowLoss: true}))
		if len(w.did(remote.FoundEmpty)) != 1 {
			t.Errorf("the changes: %v", w.changes)
		}
	})
}
