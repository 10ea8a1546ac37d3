package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitereport"
)

// reportsAsNorth are the keys that make a world report to a hub.
const reportsAsNorth = "hub.site = \"north\"\n"

// fleetView returns what a hub makes of the reports of the running nodes.
func (w *world) fleetView(release string) *fleet.View {
	table := fleet.NewTable(0)
	for _, m := range w.nodes {
		state := sitereport.State{Serving: true, Deployment: m.record.ID(), Members: []sitereport.Member{{Name: m.name, State: "voter", Connected: true, Version: release}}}
		if m.serves() {
			table.Take("north."+m.name, sitereport.Encode(sitereport.Report{State: state}), time.Now())
		}
	}
	return table.View(time.Now())
}

func TestTheFleetSaysWhichSitesAreBehindTheirDirectories(t *testing.T) {
	deployed(t, func(w *world) {
		w.configure(reportsAsNorth)
		w.must(w.deploy(Options{}))
		comparer, err := NewComparer([]string{w.dir}, "1.0.0+gabc")
		w.must(err)
		release := "1.0.0"
		expect := func(after, kinds string, texts ...string) {
			t.Helper()
			time.Sleep(rereadInterval)
			view := w.fleetView(release)
			comparer.Compare(view)
			got := fmt.Sprint(view.Sites[0].Directory.Behind)
			for _, d := range view.Sites[0].Directory.Differences {
				got += " " + string(d.Kind)
			}
			for _, text := range append(texts, "") {
				if got != kinds || !strings.Contains(view.String(), text) {
					t.Fatalf("after %s: got %q, want %q and %q in:\n%s", after, got, kinds, text, view)
				}
			}
		}
		expect("a deployment", "false", "behind their directories: 0 of 1", "1.0.0    "+w.node("n1").record.ID()+"\n")

		w.write("nats.conf", "# more users\n")
		expect("an edit", "true edited_files", "behind their directories: 1 of 1", "  behind: edited since the last deployment: nats.conf\n")
		w.node("n3").unreachable = true
		w.failsWith("unreachable")
		expect("a deployment without one member", "true edited_files", "several\n", "  deployment of n3: "+w.node("n3").record.ID())
		w.node("n3").unreachable = false
		w.must(w.deploy(Options{}))
		expect("its return", "false")

		w.configure(reportsAsNorth + "store_limit_mb = " + failingLimit + "\n")
		w.failsWith("taken back")
		expect("a failed deployment", "true later_deployment")
		w.configure(reportsAsNorth)
		expect("undoing its edit", "false")

		history, err := os.ReadFile(filepath.Join(w.dir, site.HistoryFile))
		w.must(err)
		w.write("nats.conf", "# a colleague's users\n")
		w.must(w.deploy(Options{}))
		for _, name := range memberNames {
			w.must(os.Remove(filepath.Join(w.dir, name, plan.RecordName)))
		}
		expect("a clone", "false cannot_tell", "no record of the files on n1, n2, n3")
		w.write(site.HistoryFile, string(history))
		expect("a colleague's deployment", "false unknown_deployment", "  directory: the site has the deployment "+w.node("n1").record.ID())

		w.must(w.deploy(Options{TakeOver: true}))
		release = "0.5.0"
		for _, m := range w.nodes {
			m.record.Lineage = nil // such a node reports none
		}
		expect("an old release", "true older_release", "0.5.0    -\n", "it runs holdfast 0.5.0, and this program is 1.0.0+gabc")
		w.write("n1/holdfast.toml", "name = ")
		expect("a broken file", "true cannot_tell older_release", "n1/holdfast.toml")

		late, err := NewComparer([]string{w.dir}, "1.0.0")
		w.must(err)
		view := w.fleetView(release)
		late.Compare(view)
		if text := view.String(); !strings.Contains(text, "unreadable directory: "+w.dir) || !strings.Contains(text, "north") {
			t.Errorf("a directory that is unreadable from the start gives:\n%s", text)
		}

		empty := fleet.NewTable(0).View(time.Now())
		comparer.Compare(empty)
		if !strings.Contains(empty.String(), "directories whose sites do not report here: "+w.dir) {
			t.Errorf("without a report:\n%s", empty)
		}
	})
}
