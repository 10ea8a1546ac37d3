package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/protocol"
	"holdfast/wal"
)

// stepCommand has the steps of a deployment that need to know Holdfast. Each prints one JSON value. The deploy of every
// later release calls them too, so a step may only gain fields.
func stepCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "step", Short: "Look at this machine, for deploy", Hidden: true}
	file := cmd.PersistentFlags().String("config", "", "the configuration `FILE`")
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
	add("places DIRECTORY...", cobra.ArbitraryArgs, func(args []string) (any, error) { return node.DescribePlaces(args), nil })
	add("harms", cobra.NoArgs, func([]string) (any, error) { return unplannedHarms(*file) })
	add("allow", cobra.NoArgs, func([]string) (any, error) {
		monitor, found := config.RunningMonitor(*file)
		if !found {
			return "", nil
		}
		return "", allowReload(monitor)
	})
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

// allowTimeout leaves the node time to try a new bucket and a new uplink.
const allowTimeout = 2 * time.Minute

// allowReload lets the node's next reload pass. node.RequestAllowLoss would also let the node start empty, and so a power
// failure during a move of the stores would give an empty site.
func allowReload(monitor string) error {
	request, err := http.NewRequest(http.MethodPost, "http://"+monitor+"/reload/allow", nil)
	if err != nil {
		return err
	}
	request.Host = "localhost" // the monitor refuses other names
	withoutProxy := &http.Transport{DisableKeepAlives: true}
	client := http.Client{Timeout: allowTimeout, Transport: withoutProxy}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(response.Body) // the status is enough without it
	return fmt.Errorf("the node at %s responds with %s: %s", monitor, response.Status, bytes.TrimSpace(reason))
}

func contentsOf(store, archive string) (found plan.Contents) {
	switch hasData, isBlank := wal.Holds(store); {
	case hasData:
		found.Store = plan.DataStore
	case isBlank:
		found.Store = plan.BlankStore
	case mounts.HasFiles(store, "jwt"):
		found.Store = plan.OtherFiles
	}
	info, err := os.Stat(archive)
	if err == nil {
		isAdopted := info.IsDir() && !mounts.HasFiles(archive, "") // by the unit
		found.ArchiveLocked = !info.IsDir() || (!isAdopted && !serviceCanWrite(info))
	}
	return found
}

// unplannedHarms returns the harms of a configuration that deploy cannot find by itself.
func unplannedHarms(file string) ([]forecast.Harm, error) {
	monitor, found := config.RunningMonitor(file)
	if !found {
		return nil, nil
	}
	cfg, err := config.Load(file, config.Overrides{})
	if err != nil {
		return nil, err
	}
	ofUpgrade := node.UpgradeHarms(monitor, cfg)
	refused, others, err := node.Compare(monitor, cfg)
	if err != nil { // a node that hangs or starts must not stop its own repair
		return append(ofUpgrade, forecast.NewHarm(forecast.Notice, "%s: the files were not compared with the running node: %v", cfg.Name, err)), nil
	}
	return slices.DeleteFunc(slices.Concat(others, refused, ofUpgrade), func(h forecast.Harm) bool { return h.IsPlanned }), nil
}
