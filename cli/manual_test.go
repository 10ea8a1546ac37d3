package cli

import (
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
)

// The tests of this file check all code blocks of the manual, also those that need a real machine to run.

// manualBlock is a fenced block of a page for users.
type manualBlock struct{ page, language, text string }

func manualBlocks() (blocks []manualBlock) {
	fenced := regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	for _, page := range append(sure(filepath.Glob("../docs/*/*.md")), "../README.md") {
		if strings.HasPrefix(page, "../docs/internals/") {
			continue
		}
		for _, match := range fenced.FindAllStringSubmatch(contentOf(page), -1) {
			blocks = append(blocks, manualBlock{page: page, language: match[1], text: match[2]})
		}
	}
	return blocks
}

var (
	// holdfastCall matches the program where a shell expects a command, and its arguments up to the end of that command.
	holdfastCall = regexp.MustCompile(`(?m)(?:^ *|^\$ |[;&|(] *|\bdo |\bsudo (?:-u \w+ )?|='|\./)holdfast((?: +` + shellWord + `)+)`)
	shellWords   = regexp.MustCompile(shellWord)
	redirection  = regexp.MustCompile(` \d>`)
)

const shellWord = `(?:'[^'\n]*'|"[^"\n]*"|[^\s'"#;&|<>()])+`

// holdfastCalls returns the arguments of each call of the program in a script.
func holdfastCalls(script string) (calls [][]string) {
	script = redirection.ReplaceAllString(strings.ReplaceAll(script, "\\\n", ""), " >")
	unquote := strings.NewReplacer("'", "", `"`, "")
	for _, match := range holdfastCall.FindAllStringSubmatch(script, -1) {
		words := shellWords.FindAllString(match[1], -1)
		for i := range words {
			words[i] = unquote.Replace(words[i])
		}
		calls = append(calls, words)
	}
	return calls
}

// usageErrorOf returns what the program says against the command, the flags and the operands. It runs no command.
func usageErrorOf(arguments []string) string {
	var disarm func(*cobra.Command)
	disarm = func(cmd *cobra.Command) {
		if cmd.Runnable() {
			cmd.RunE = func(*cobra.Command, []string) error { return nil }
		}
		for _, sub := range cmd.Commands() {
			disarm(sub)
		}
	}
	root := newRoot("")
	disarm(root)
	var out strings.Builder
	root.SetOut(io.Discard)
	root.SetErr(&out)
	execute(root, arguments)
	return out.String()
}

func TestEveryCommandOfTheManualIsWellFormed(t *testing.T) {
	t.Parallel()
	count := 0
	for _, block := range manualBlocks() {
		script := block.text
		if block.language == "console" {
			script = strings.Join(regexp.MustCompile(`(?m)^\$ .*`).FindAllString(script, -1), "\n")
		} else if block.language != "sh" {
			continue
		}
		for _, call := range holdfastCalls(script) {
			count++
			if refusal := usageErrorOf(call); refusal != "" {
				t.Errorf("%s: holdfast %s\n%s", block.page, strings.Join(call, " "), refusal)
			}
		}
	}
	equal(t, "the pages have commands", count > 100, true)
}

func TestAWrongCommandInAScriptIsFound(t *testing.T) {
	t.Parallel()
	for _, script := range []string{
		"holdfast restor",
		"holdfast user forget billing",
		"age -d x | sudo holdfast restore --fiel -",
		"   sudo -u holdfast holdfast verify --store    # a comment",
		"make && ./holdfast run \\\n  --port 1",
		"for n in a b; do holdfast health --wait soon 2>> log; done",
		"ssh -o ProxyCommand='holdfast tunnel --over hub north n1' n1",
	} {
		if !slices.ContainsFunc(holdfastCalls(script), func(call []string) bool { return usageErrorOf(call) != "" }) {
			t.Errorf("nothing is wrong with %s", script)
		}
	}
}

// mergeTables adds the keys of a table to another, and replaces those that both have.
func mergeTables(into, from map[string]any) {
	for key := range from {
		old, oldIsTable := into[key].(map[string]any)
		added, addedIsTable := from[key].(map[string]any)
		if oldIsTable && addedIsTable {
			mergeTables(old, added)
		} else {
			into[key] = from[key]
		}
	}
}

// textBefore has what the manual's prose puts above a block, by the block's first word.
var textBefore = map[string]string{
	"member":              "[cluster]\n",
	"hosts":               "[mqtt]\n",
	"copy_kbit_per_s":     "[nats]\n",
	"addresses":           "[site_port]\n",
	"[[stream.consumer]]": "[[stream]]\nname = 'READINGS'\n",
}

// addSettings writes a new site, and puts a block where the manual says. It returns the site's directory.
func addSettings(t *testing.T, block string) string {
	const members = " n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3"
	dir, first := t.TempDir(), strings.Fields(block)[0]
	file, flags := filepath.Join(dir, site.SharedFile), "--mqtt"
	switch first {
	case "[http]":
		file = filepath.Join(dir, "n1", site.ConfigFile)
	case "[[site]]":
		block = recipes("sites.md", "toml")[0] + block
	case "[tunnel]":
		hub := t.TempDir()
		expect(t, "init --secure --dir "+hub+" n1=10.0.1.1", 0)
		expect(t, "invite north --dir "+hub, 0)
		flags = "--hub " + filepath.Join(hub, "invitations", "north.toml")
	}
	expect(t, "init --secure --dir "+dir+" "+flags+members, 0)

	writeFile(t, filepath.Join(dir, "s3.credentials"), recipeWith("archive.md", "ini", "aws_access_key_id"))
	if first == "[[mqtt.bridge]]" {
		writeBridgeFiles(t, dir)
	}
	hash := regexp.MustCompile(`password_hash = .*`)
	block = hash.ReplaceAllLiteralString(block, hash.FindString(contentOf(file))) // the manual shows dots
	var settings, added map[string]any
	sure(toml.DecodeFile(file, &settings))
	sure(toml.Decode(textBefore[first]+block, &added))
	mergeTables(settings, added)
	writeFile(t, file, string(sure(toml.Marshal(settings))))
	return dir
}

func TestEverySettingOfTheManualPassesTheCheck(t *testing.T) {
	t.Parallel()
	for _, block := range manualBlocks() {
		// A container's file belongs to no site's directory.
		if block.language == "toml" && filepath.Base(block.page) != "container.md" {
			t.Run(filepath.Base(block.page), func(t *testing.T) { expect(t, "prepare --dir "+addSettings(t, block.text), 0, "is valid") })
		}
	}
}

func TestTheManualsTimeoutsForSlowLinksPassTheCheck(t *testing.T) {
	t.Parallel()
	blocks := manualBlocks()
	i := slices.IndexFunc(blocks, func(block manualBlock) bool { return strings.HasPrefix(block.text, "cluster { write_deadline") })
	if i < 0 {
		t.Fatal("the manual has no such block")
	}
	dir := t.TempDir()
	expect(t, "init --secure --dir "+dir+" n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3", 0)
	included := filepath.Join(dir, "nats.conf")
	writeFile(t, included, contentOf(included)+blocks[i].text)
	expect(t, "prepare --dir "+dir, 0, "is valid")
}
