package cli

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var update = flag.Bool("update", false, "write docs/reference/commands.md and the man page")

const updateCommand = "go test ./cli -run TestReference -update"

// TestReference keeps the reference page and the man page in step with the commands.
func TestReference(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", "") // it changes a default
	root := newRoot("")
	for file, want := range map[string]string{"../docs/reference/commands.md": referencePage(root), "../packaging/holdfast.1": manPage(root)} {
		if *update {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); string(got) != want {
			t.Errorf("%s is out of date (%v); run: %s", file, err, updateCommand)
		}
	}
	for _, cmd := range listed(root) {
		if cmd.Short == "" || cmd.Example == "" {
			t.Errorf("%s has no summary or no example", cmd.CommandPath())
		}
	}
}

const conventions = "`holdfast help COMMAND` describes a command, and `holdfast --version` prints the version. A long flag takes one or two\n" +
	"dashes. Commands that work with a node or a store take its address or directory from `--config`, unless another flag gives it.\n"

const exitCodes = "The exit code is 0 for success, 1 for a failure (including a bad configuration), 2 for wrong usage, and 78 if the node\n" +
	"must not run as configured or a store's key is missing. systemd does not restart a node after code 78.\n"

// listed returns the commands in the order of the help. It leaves out help, and the commands for
// each shell below completion.
func listed(root *cobra.Command) (commands []*cobra.Command) {
	for _, group := range root.Groups() {
		for _, cmd := range root.Commands() {
			if cmd.GroupID != group.ID || !cmd.IsAvailableCommand() {
				continue
			}
			if commands = append(commands, cmd); cmd.Name() != "completion" {
				commands = append(commands, cmd.Commands()...)
			}
		}
	}
	return commands
}

func title(cmd *cobra.Command) string { return strings.TrimPrefix(cmd.CommandPath(), "holdfast ") }

// escape keeps the plain text of the help from being read as Markdown.
var escape = strings.NewReplacer("*", `\*`, "<", `\<`, "|", `\|`).Replace

// flagHelp is one flag of a command, with its meaning as Markdown.
type flagHelp struct{ name, spelling, meaning string }

func flagsOf(cmd *cobra.Command) (flags []flagHelp) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		help := flagHelp{name: f.Name, spelling: strings.TrimSpace("--" + f.Name + " " + value), meaning: escape(usage)}
		if f.Shorthand != "" {
			help.spelling = "-" + f.Shorthand + ", " + help.spelling
		}
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			help.meaning += " (default: `" + f.DefValue + "`)"
		}
		flags = append(flags, help)
	})
	return flags
}

func description(cmd *cobra.Command) string {
	return escape(cmp.Or(strings.TrimSpace(cmd.Long), cmd.Short+"."))
}

func examples(cmd *cobra.Command) string {
	return strings.ReplaceAll("\n"+strings.Trim(cmd.Example, "\n"), "\n  ", "\n")[1:]
}

// sharedFlags are the flags that the reference page explains once.
type sharedFlags struct {
	uses   map[flagHelp]int
	byName map[string]flagHelp
}

const minUsesOfSharedFlag = 3

// findSharedFlags takes the most common meaning of each flag that enough commands have.
func findSharedFlags(commands []*cobra.Command) sharedFlags {
	shared := sharedFlags{uses: map[flagHelp]int{}, byName: map[string]flagHelp{}}
	for _, cmd := range commands {
		for _, f := range flagsOf(cmd) {
			shared.uses[f]++
			if shared.uses[f] >= minUsesOfSharedFlag && shared.uses[f] > shared.uses[shared.byName[f.name]] {
				shared.byName[f.name] = f
			}
		}
	}
	config := shared.byName["config"]
	config.meaning = "the configuration FILE, which gives the address of the node or its monitor, or the store's directory and keys"
	shared.byName["config"] = config
	return shared
}

func (s sharedFlags) explain(f flagHelp) bool {
	if f.name == "config" { // its row covers all its common meanings
		return s.uses[f] >= minUsesOfSharedFlag
	}
	return s.byName[f.name] == f
}

func writeFlagTable(b *strings.Builder, flags []flagHelp) {
	if len(flags) > 0 {
		b.WriteString("\n| flag | meaning |\n| --- | --- |\n")
	}
	for _, f := range flags {
		fmt.Fprintf(b, "| `%s` | %s |\n", f.spelling, f.meaning)
	}
}

// writeSection leaves out a usage line and an example that would only repeat the heading.
func writeSection(b *strings.Builder, cmd *cobra.Command, shared sharedFlags) {
	var own []flagHelp
	var sharedNames []string
	for _, f := range flagsOf(cmd) {
		if shared.explain(f) {
			sharedNames = append(sharedNames, "`--"+f.name+"`")
		} else {
			own = append(own, f)
		}
	}
	fmt.Fprintf(b, "\n## %s\n\n", title(cmd))
	var synopsis []string
	if usage := strings.TrimSuffix(cmd.UseLine(), " [flags]"); usage != cmd.CommandPath() {
		synopsis = append(synopsis, "`"+usage+"`")
	}
	if len(sharedNames) > 0 {
		synopsis = append(synopsis, "[Shared flags](#shared-flags): "+strings.Join(sharedNames, ", ")+".")
	}
	if len(synopsis) > 0 {
		fmt.Fprintf(b, "%s\n\n", strings.Join(synopsis, ". "))
	}
	fmt.Fprintf(b, "%s\n", description(cmd))
	writeFlagTable(b, own)
	if examples(cmd) != cmd.CommandPath() {
		fmt.Fprintf(b, "\n```sh\n%s\n```\n", examples(cmd))
	}
}

func referencePage(root *cobra.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, "<!-- Generated by: %s -->\n# Commands\n\n%s\n%s", updateCommand, conventions, exitCodes)
	shared := findSharedFlags(listed(root))
	b.WriteString("\n## Shared flags\n")
	writeFlagTable(&b, slices.SortedFunc(maps.Values(shared.byName), func(x, y flagHelp) int { return cmp.Compare(x.name, y.name) }))
	for _, cmd := range listed(root) {
		onlyGroupsOthers := cmd.HasSubCommands() && cmd.Long == ""
		if !onlyGroupsOthers {
			writeSection(&b, cmd, shared)
		}
	}
	return b.String()
}

func manPage(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString("HOLDFAST 1 \"\" Holdfast \"User Commands\"\n===\n\n# NAME\n\nholdfast - replicated message streams for NATS clients\n\n")
	fmt.Fprintf(&b, "# SYNOPSIS\n\n**holdfast** *COMMAND* [*flags*]\n\n# DESCRIPTION\n\n%s\n\n%s\n# COMMANDS\n", root.Short, conventions)
	for _, cmd := range listed(root) {
		fmt.Fprintf(&b, "\n## %s\n\n`%s`\n\n%s\n", title(cmd), cmd.UseLine(), description(cmd))
		for _, f := range flagsOf(cmd) {
			fmt.Fprintf(&b, "\n**%s**\n: %s\n", f.spelling, f.meaning)
		}
		fmt.Fprintf(&b, "\nFor example:\n\n```sh\n%s\n```\n", examples(cmd))
	}
	b.WriteString("\n# EXIT STATUS\n\n" + exitCodes + `
# FILES

*/etc/holdfast/holdfast.toml*
: The service's configuration. holdfast.example.toml beside it describes every key.

*/var/lib/holdfast*
: The service's store.

# SEE ALSO

The manual in /usr/share/doc/holdfast or /usr/local/share/doc/holdfast.
`)
	return string(md2man.Render([]byte(strings.ReplaceAll(b.String(), "\n## ", "\n### ")))) // ### gives a subsection
}
