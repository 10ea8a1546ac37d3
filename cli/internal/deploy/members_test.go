package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/health"
)

// editMembers replaces a text in the file of each member.
func (w *world) editMembers(old, replacement string) {
	for _, name := range w.members {
		file := name + "/holdfast.toml"
		w.write(file, strings.ReplaceAll(w.read(file), old, replacement))
	}
}

func (w *world) markLeaving(name string) {
	line := fmt.Sprintf("mesh = \"%s.test:7422\"\n", name)
	w.editMembers(line, line+"leaving = true\n")
}

func (w *world) continueAlone() {
	w.editMembers("[cluster]\n", "[cluster]\nwhen_majority_lost = 'continue'\n")
}

func TestASiteThatWouldWaitAfterABootNeedsTheFlag(t *testing.T) {
	deployed(t, func(w *world) {
		convert := func(name string) {
			w.write(name+"/holdfast.toml", "ram_disk_mb = 64\nstore = '/ram'\n"+w.read(name+"/holdfast.toml"))
		}
		convert("n1")
		w.must(w.deploy(Options{}))
		convert("n2")
		w.refused(Options{}, needsAllowLoss)
		w.shows(`set when_majority_lost = "continue"`)
		w.continueAlone()
		w.must(w.deploy(Options{}))
		w.editMembers("'continue'", "'wait'")
		w.refused(Options{}, needsAllowLoss)
		w.must(w.deploy(Options{AllowLoss: true}))
		w.write("nats.conf", "# a later change\n")
		w.must(w.deploy(Options{}))
	})
}

func TestOneDiskAmongRAMDisksNeedsTheFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure(ramDiskKeys)
		w.must(w.deploy(Options{}))
		w.write("n3/holdfast.toml", strings.Replace(w.read("n3/holdfast.toml"), "ram_disk_mb = 64\n", "", 1))
		w.refused(Options{}, needsAllowLoss)
		w.shows("are not a majority")
	})
}

func TestAStoppedNodeReturnsToAnOlderStoreOnlyWithTheFlag(t *testing.T) {
	deployed(t, func(w *world) {
		former := w.read("n3/holdfast.toml")
		w.configure("store = '/mnt/new'\n")
		w.must(w.deploy(Options{}))
		w.node("n3").atStart, w.node("n3").loaded = nil, nil
		w.write("n3/holdfast.toml", former)
		w.refused(Options{}, needsAllowLoss)
		w.shows("n3 may start with an older store")
	})
}

func TestAnOutdatedDirectoryIsNamedBeforeItsOtherFaults(t *testing.T) {
	deployed(t, func(w *world) {
		history := w.read(site.HistoryFile)
		w.configure("store = '/mnt/new'\n")
		w.must(w.deploy(Options{}))
		w.write(site.HistoryFile, history)
		w.editMembers(`"edge"`, `"former"`)
		w.refused(Options{}, "nothing was changed:\nn1 (n1.test) has a deployment that this directory does not list")
	})
}

// The rule: a member's departure needs the flag exactly if no lasting copy remains, and that member may have had one.
func TestTheLastMemberWithALastingCopyLeavesOnlyWithTheFlag(t *testing.T) {
	const ram, archive = "ram_disk_mb = 64\n", "archive.dir = '/srv/archive'\n"
	kinds := []string{"", ram, ram + archive}
	departures := map[string]func(*world){
		"marked": func(w *world) { w.markLeaving("n3") },
		"dead":   func(w *world) { w.markLeaving("n3"); w.node("n3").unreachable = true },
		"deleted": func(w *world) {
			w.must(os.RemoveAll(filepath.Join(w.dir, "n3")))
			w.members = w.members[:2]
			w.editMembers("[[cluster.member]]\nname = \"n3\"\nmesh = \"n3.test:7422\"\nroutes = \"n3.test:6222\"\n", "")
		},
	}
	for departure, depart := range departures {
		for _, staying := range kinds {
			for _, leaving := range kinds {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					for name, keys := range map[string]string{"n1": ram, "n2": staying, "n3": leaving} {
						w.write(name+"/holdfast.toml", keys+w.read(name+"/holdfast.toml"))
					}
					w.continueAlone()
					w.must(w.deploy(Options{}))
					depart(w)
					err := w.deploy(Options{DryRun: true})
					needsFlag := err != nil && strings.Contains(err.Error(), needsAllowLoss)
					mayHaveCopy := leaving != ram || departure != "marked"
					if needsFlag != (staying == ram && mayHaveCopy) {
						t.Errorf("n2 has %q, and the %s n3 has %q: got %v", staying, departure, leaving, err)
					}
				})
			}
		}
	}
}

// withSecondMachine runs a test on a site of n1 that serves. The empty machine n2.test is not a member.
func withSecondMachine(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, slices.Clone(memberNames[:1]))
		w.must(w.deploy(Options{}))
		w.nodes["n2.test"] = &model{world: w, name: "n2", files: map[string]plan.Found{}}
		test(w)
	})
}

func TestAChangeThatKeepsNoMemberIsRefused(t *testing.T) {
	withSecondMachine(t, func(w *world) {
		w.members = append(w.members, "n2")
		w.must(os.Mkdir(filepath.Join(w.dir, "n2"), 0o700))
		w.configure("")
		w.must(w.deploy(Options{DryRun: true}))
		w.markLeaving("n1")
		w.refused(Options{}, "first add the new ones")
	})
}

func TestTheOnlyMemberStartsEmptyOnAnotherMachineOnlyWithTheFlag(t *testing.T) {
	withSecondMachine(t, func(w *world) {
		w.editMembers("n1.test", "n2.test")
		w.refused(Options{}, needsAllowLoss)
		w.shows("without the data that n1 had at n1.test")
		w.must(w.deploy(Options{DryRun: true, AllowLoss: true}))
	})
}

func TestARestoreThatHidesStreamsSucceedsOnlyWithTheFlag(t *testing.T) {
	deployed(t, func(w *world) {
		w.cluster.problems = []health.Problem{health.Warn(health.HiddenStreams, "account APP is not served")}
		options := restoring()
		w.wipe()
		if err := w.deploy(options); err == nil || !strings.Contains(err.Error(), "cannot reach all of it: account APP") {
			t.Errorf("got %v", err)
		}
		options.AllowLoss = true
		w.wipe()
		w.must(w.deploy(options))
	})
}
