package deploy

import (
	"context"
	"fmt"
	"strings"

	"holdfast/internal/command/deploy/plan"
)

// stage uploads the files of a plan and checks them on the machines. It installs nothing, and returns what the
// checks have printed.
func stage(ctx context.Context, p *plan.Plan, machines machines) (string, error) {
	printed := make([]string, len(p.Changes))
	err := concurrently(p.Changes, func(i int, c *plan.Change) error {
		if c.Empty() {
			return nil
		}
		output, err := machines[c.Member.Name].Check(ctx, c)
		for line := range strings.Lines(output) {
			printed[i] += fmt.Sprintf("%s: %s\n", c.Member.Name, strings.TrimSpace(line))
		}
		return on(c.Member, err)
	})
	if err != nil {
		return "", fmt.Errorf("no machine was changed:\n%w", err)
	}
	return strings.Join(printed, ""), nil
}
