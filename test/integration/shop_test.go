package integration

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// shopWalk is one way to follow the page about a shop and its head office.
type shopWalk struct {
	members   int
	hub, site string // the binaries, unless they are the one under test
	// edits are pairs of a text of the page and its replacement. The walk ends at the heading endsAt, if that is not "".
	edits  []string
	endsAt string
}

// shopCommand matches a command of a block, with its here document.
var shopCommand = regexp.MustCompile(`(?m)^.*<<END\n(?s:.*?)\nEND$|^.+$`)

func (w shopWalk) run(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/start/shop.md")
	must(t, err)
	page := strings.NewReplacer(w.edits...).Replace(string(text))
	if w.endsAt != "" {
		page, _, _ = strings.Cut(page, w.endsAt)
	}
	term := w.open(t)
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(w.onFreePorts(t, page), -1) {
		for _, line := range shopCommand.FindAllString(block[1], -1) {
			line, soon, takesTime := strings.Cut(line, "# soon shows: ")
			command, promise, _ := strings.Cut(line, "# shows: ")
			shows := func() error {
				if out := term.run(command); !strings.Contains(out, promise+soon) {
					return fmt.Errorf("%s does not show %s:\n%s", command, promise+soon, out)
				}
				return nil
			}
			if takesTime {
				eventually(t, readyLimit, "the promise of the page", shows)
			} else {
				must(t, shows())
			}
		}
	}
	term.run("stop north; stop hub")
	check(t, "nodes that still run", strings.TrimSpace(term.run("jobs -pr")), "")
}

// open returns a terminal in which the command holdfast runs the binary of the end that its arguments name.
func (w shopWalk) open(t *testing.T) *terminal {
	programs, directory := t.TempDir(), t.TempDir()
	term := openTerminal(t, directory)
	t.Cleanup(func() {
		for _, name := range []string{"hub.log", "north.log"} {
			if log, _ := os.ReadFile(filepath.Join(directory, name)); t.Failed() {
				t.Logf("%s:\n%s", name, log)
			}
		}
	})
	tier.Program(t, "mosquitto_sub")
	// The shell writes the script, because a child that this process forks would hold the file open.
	term.run(fmt.Sprintf(`cat > %[1]s/holdfast <<'END'
#!/bin/sh
case "$*" in *north/n*|*"--dir north"*) exec %[2]s "$@";; esac
exec %[3]s "$@"
END
chmod +x %[1]s/holdfast; PATH=%[1]s:$PATH`, programs, cmp.Or(w.site, program), cmp.Or(w.hub, program)))
	return term
}

// onFreePorts gives each end its members, and moves all ports by one amount, to where nobody listens.
func (w shopWalk) onFreePorts(t *testing.T, page string) string {
	const mesh, siteOffset, mqtt = 7422, 10, 8883
	isTaken := func(port int) bool {
		listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		return err != nil || listener.Close() != nil
	}
	for range 100 {
		offset := 6000 + rand.IntN(17_000) // stays below the ports of outgoing connections
		var ports []int
		var replacements []string
		for _, end := range []int{0, siteOffset} {
			var operands []string
			for member := range w.members {
				operands = append(operands, fmt.Sprintf("n%d=127.0.0.1:%d", member+1, mesh+end+member+offset))
				for _, first := range []int{4222, 6222, mesh, 7522, 8222, 8443, mqtt} {
					ports = append(ports, first+end+member+offset)
				}
			}
			replacements = append(replacements, fmt.Sprint("n1=127.0.0.1:", mesh+end), strings.Join(operands, " "),
				fmt.Sprint("-p ", mqtt+end), fmt.Sprint("-p ", mqtt+end+offset))
		}
		if !slices.ContainsFunc(ports, isTaken) {
			return strings.NewReplacer(replacements...).Replace(page)
		}
	}
	t.Fatal("no free ports")
	return ""
}

func TestTheWalkThroughOfAShopWorks(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	noteInputs()
	const addUser = "holdfast user add freezer"
	t.Run("single nodes", shopWalk{members: 1}.run)
	t.Run("three members", shopWalk{members: 3}.run)
	t.Run("a hub of the previous release", func(t *testing.T) {
		// Its invitation names no subjects, so the operator completes the table that init has left as a comment.
		const complete = `sed -i '/^# This stream mirrors/,/^#metadata/{s/^#\([^ ]\)/\1/; s/SUBJECTS/commands.north.>/}' north/site.toml`
		shopWalk{members: 1, hub: previousRelease(t), edits: []string{addUser, complete + "\n" + addUser, "shows: Holdfast-Time", "shows: -17.5"}}.run(t)
	})
	t.Run("a site of the previous release", func(t *testing.T) {
		// Its init declares no mirror, and its mirror stops after a restore.
		const declare = "cat >> north/site.toml <<END\n[[stream]]\nname = 'COMMANDS'\nmetadata = { 'holdfast.mqtt_subjects' = 'commands.north.>' }\nEND\n"
		shopWalk{members: 1, site: previousRelease(t), edits: []string{addUser, declare + addUser}, endsAt: "## Restore the shop"}.run(t)
	})
}
