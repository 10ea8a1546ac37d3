package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"holdfast/test/servers"
)

// programs are the binaries of a target in a folder: of Holdfast two, of different
// versions.
func programs(folder string, t *servers.Target) []string {
	if t == servers.Targets[0] {
		return []string{filepath.Join(folder, "holdfast-a"), filepath.Join(folder, "holdfast-b")}
	}
	return []string{filepath.Join(folder, "nats-server")}
}

// build makes the binaries that are needed.
func (o *options) build(ctx context.Context, folder string) error {
	if o.months > 0 {
		return o.buildForYear(ctx, programs(folder, servers.Targets[0]))
	}
	done := map[string]bool{}
	for _, t := range o.targets {
		if t == servers.Targets[0] {
			if err := o.buildBoth(ctx, programs(folder, t)); err != nil {
				return err
			}
			continue
		}
		program := programs(folder, t)[0]
		if !done[program] {
			done[program] = true
			if err := servers.Build(ctx, "", program, t.Source); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *options) buildForYear(ctx context.Context, builds []string) error {
	err := buildWithClock(ctx, o.previous, builds[presentBuild])
	if err != nil || o.from == "" {
		return err
	}
	return buildWithClock(ctx, o.from, builds[olderBuild])
}

// buildBoth makes two builds of Holdfast that call themselves by different versions,
// the second from another revision if there is one.
func (o *options) buildBoth(ctx context.Context, builds []string) error {
	for i, program := range builds {
		version := fmt.Sprintf("torture-%c", 'a'+i)
		named := "-ldflags=-w -X main.version=" + version
		if i == 1 && o.previous != "" {
			return servers.BuildRevision(ctx, o.previous, program, named)
		}
		if err := servers.Build(ctx, "", program, servers.Targets[0].Source, named); err != nil {
			return err
		}
		said, err := exec.CommandContext(ctx, program, "version").CombinedOutput()
		if err != nil || strings.TrimSpace(string(said)) != version {
			return fmt.Errorf("%s should be version %s and says %q: %w", program, version, said, err)
		}
	}
	return nil
}
