package node

import (
	"context"
	"io"
	"time"

	"holdfast/node/config"
	"holdfast/node/internal/report"
)

// WriteReport writes a compressed tar archive for a bug report, without messages and secrets. monitor is
// the node's HOST:PORT, and file is its configuration or "". profile is the length of the CPU profile, which
// is left out below one second. The node may be down: each returned line names parts that are missing, and why.
func WriteReport(ctx context.Context, w io.Writer, monitor, file string, profile time.Duration) (missing []string, err error) {
	return report.Write(ctx, w, report.Options{Version: Version, Monitor: monitor, Configuration: file, Profile: profile,
		Checks: []func(*config.Config){Check}})
}
