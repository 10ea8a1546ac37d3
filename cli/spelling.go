package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// respell translates the spellings of Go's flag package, which are released, into cobra's. A long
// flag may have one dash, and a request for help ends the command line.
func respell(root *cobra.Command, args []string) []string {
	args = slices.Clone(args)
	if isHelp(args[0]) {
		args[0] = "help"
	} else if isVersion(args[0]) {
		// Cobra prints the bare version only with a template, which would add 6 MB to the program.
		args[0] = "version"
	}
	cmd, _, err := root.Find(args[:1])
	if err != nil || cmd == root {
		return args
	}
	operands := false
	for i := 1; i < len(args) && args[i] != "--"; i++ {
		if !strings.HasPrefix(args[i], "-") || args[i] == "-" {
			if sub, _, err := cmd.Find(args[i : i+1]); err == nil && sub != cmd && !operands {
				cmd = sub
			} else {
				operands = true
			}
			continue
		}
		spelled := strings.TrimPrefix(args[i][1:], "-")
		name, _, hasValue := strings.Cut(spelled, "=")
		flag := cmd.Flag(name)
		switch {
		case isHelp(name) && !operands:
			return append(args[:i], "--help")
		case isHelp(name):
			args[i] = "--help"
		case flag != nil:
			args[i] = "--" + spelled
		case len(name) == 1:
			flag = cmd.Flags().ShorthandLookup(name)
		case !hasValue && !strings.ContainsAny(name, "/."):
			args[i] = "--" + spelled // a misspelled -confg must not mean -c onfg
		}
		if flag != nil && flag.NoOptDefVal == "" && !hasValue {
			i++ // the value may look like a flag
		}
	}
	return args
}

func isHelp(word string) bool {
	word = strings.TrimLeft(word, "-")
	return word == "help" || word == "h"
}

func isVersion(word string) bool {
	return slices.Contains([]string{"--version", "--version=true", "-version", "-v"}, word)
}
