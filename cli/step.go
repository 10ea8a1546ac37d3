package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/host/mounts"
	"holdfast/node"
	"holdfast/protocol"
	"holdfast/wal"
)

// stepCommand has the steps of a deployment that need to know Holdfast. Each prints one JSON value. The deploy of every
// later release calls them too, so a step may only gain fields.
func stepCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "step", Short: "Look at this machine, for deploy", Hidden: true}
	file := cmd.PersistentFlags().String("config", "", "the configuration `FILE` of a forecast")
	add := func(use string, arguments cobra.PositionalArgs, step func(args []string) (any, error)) {
		sub := &cobra.Command{Use: use, Args: arguments, RunE: func(cmd *cobra.Command, args []string) error {
			response, err := step(args)
			if err != nil {
				return err
			}
			return json.NewEncoder(cmd.OutOrStdout()).Encode(response)
		}}
		prepare(sub)
		cmd.AddCommand(sub)
	}
	add("contents STORE ARCHIVE", cobra.ExactArgs(2), func(args []string) (any, error) { return contentsOf(args[0], args[1]), nil })
	add("places DIRECTORY...", cobra.ArbitraryArgs, func(args []string) (any, error) { return describePlaces(args), nil })
	add("max-level", cobra.NoArgs, func([]string) (any, error) { return protocol.MaxLevel, nil })
	add("forecast MONITOR", cobra.ExactArgs(1), func(args []string) (any, error) { return node.ForecastDefinitions(args[0], *file) })

	// The way back is a shell script, so it gets single values.
	for name, read := range map[string]func(*plan.Status) any{
		"reloads":       func(s *plan.Status) any { return s.Reloads },
		"reload-failed": func(s *plan.Status) any { return s.ReloadFailed },
		"member-down": func(s *plan.Status) any {
			return slices.ContainsFunc(s.Members, func(m plan.MemberStatus) bool { return !m.Connected })
		},
	} {
		add(name+" MONITOR", cobra.ExactArgs(1), func(args []string) (any, error) {
			var text bytes.Buffer
			if err := node.PrintStatus(&text, args[0], true); err != nil {
				return nil, err
			}
			var status plan.Status
			err := json.Unmarshal(text.Bytes(), &status)
			return read(&status), err
		})
	}
	return cmd
}

func contentsOf(store, archive string) (found plan.Contents) {
	switch hasData, isBlank := wal.Holds(store); {
	case hasData:
		found.Store = plan.DataStore
	case isBlank:
		found.Store = plan.BlankStore
	case hasFiles(store, "jwt"):
		found.Store = plan.OtherFiles
	}
	info, err := os.Stat(archive)
	if err == nil {
		isAdopted := info.IsDir() && !hasFiles(archive, "") // by the unit
		found.ArchiveLocked = !info.IsDir() || (!isAdopted && !serviceCanWrite(info))
	}
	return found
}

func describePlaces(dirs []string) map[string]plan.Place {
	places := map[string]plan.Place{}
	for _, dir := range dirs {
		fate, reason := mounts.FateOf(dir)
		place := plan.Place{Fate: fate, Reason: reason}
		if err := mounts.Check(dir); err != nil {
			place.MissingDisk = err.Error()
		}
		if free, err := mounts.FreeBytes(dir); err == nil {
			place.FreeBytes = &free
		}
		places[dir] = place
	}
	return places
}

func hasFiles(dir, ignored string) bool {
	files, _ := os.ReadDir(dir) // a missing directory has none
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return f.Name() != "lost+found" && f.Name() != ignored })
}
