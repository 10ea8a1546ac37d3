package stan

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/host/shell"
	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// The rule: a changed limit of the configuration removes no stored message, at once or earlier than it would have expired.
// Such a limit waits, because a start cannot ask whether it is a typing mistake. The operator consents by an edit of the stream.

func messageLimits(l *stanmap.Limits) machine.StanLimits {
	return machine.StanLimits{MaxMsgs: l.MaxMsgs, MaxBytes: l.MaxBytes, MaxAge: l.MaxAge}
}

// limitChange is the difference between the configured limits of a channel and those that it has got last.
type limitChange struct {
	limits  machine.StanLimits // as configured, but the stream's own for those that wait
	isDue   bool               // a limit has changed, and need not wait
	waiting []string           // the flags with which `nats stream edit` applies the others
}

// compareLimits finds nothing while the configuration is unchanged, so that nothing undoes what an operator has set for the stream.
func compareLimits(m *machine.Machine, channel *machine.StanChannel, configured machine.StanLimits) limitChange {
	change, last := limitChange{limits: configured, isDue: configured != channel.Limits}, channel.Limits
	if !change.isDue || !channel.OwnsStream() {
		return change
	}
	stream := m.StreamOf(channel.Stream)
	if stream == nil || stream.Migration().Open { // the machine ignores the command during a migration
		return limitChange{}
	}
	present := stream.Config()
	waits := func(flag string, value any, set func(*server.StreamConfig)) bool {
		edited := *present
		set(&edited)
		if stream.ShrinksBy(&edited) == "" {
			return false
		}
		change.waiting = append(change.waiting, fmt.Sprintf("%s=%v", flag, value))
		return true
	}
	if waits("--max-msgs", configured.MaxMsgs, func(c *server.StreamConfig) { c.MaxMsgs = configured.MaxMsgs }) {
		change.limits.MaxMsgs = max(present.MaxMsgs, 0)
		last.MaxMsgs = change.limits.MaxMsgs
	}
	if waits("--max-bytes", configured.MaxBytes, func(c *server.StreamConfig) { c.MaxBytes = configured.MaxBytes }) {
		change.limits.MaxBytes = max(present.MaxBytes, 0)
		last.MaxBytes = change.limits.MaxBytes
	}
	if waits("--max-age", configured.MaxAge, func(c *server.StreamConfig) { c.MaxAge = configured.MaxAge }) {
		change.limits.MaxAge = present.MaxAge
		last.MaxAge = change.limits.MaxAge
		if present.Duplicates > configured.MaxAge { // the API refuses a longer window
			change.waiting = append(change.waiting, fmt.Sprintf("--dupe-window=%v", configured.MaxAge))
		}
	}
	change.isDue = change.limits != last
	return change
}

// applyLimits proposes the configured limits that need not wait.
func (c *channels) applyLimits(state *channelState) {
	if state.isLimiting {
		return
	}
	channel := state.channel
	change := compareLimits(c.Machine, channel, messageLimits(&state.limits))
	if !change.isDue {
		return
	}
	state.isLimiting = true
	c.batcher.MakeRoom(len(channel.Name) + frontend.CommandOverhead)
	c.batcher.Builder().StanLimit(channel.Name, change.limits)
	c.batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(result *machine.Result) {
		state.isLimiting = false
		if result.Err != nil {
			c.Logger.Warn("the stream of a NATS Streaming channel keeps its old limits", "channel", channel.Name, "error", result.Err.Description)
		}
	})}, nil)
}

// LimitWarning describes the channels of an account whose lower limits wait, or returns "". It has the remedy for the first one.
func LimitWarning(m *machine.Machine, account string, settings *stanmap.Settings) (warning string) {
	count := 0
	for _, channel := range m.Account(account).Streaming().Channels() {
		limits := settings.LimitsOf(channel.Name)
		waiting := compareLimits(m, channel, messageLimits(&limits)).waiting
		if len(waiting) == 0 {
			continue
		}
		count++
		if count == 1 {
			warning = fmt.Sprintf("a lower limit in [stan] is not applied to the channel %q, because it would remove stored messages, now or before they would expire; "+
				"correct the limit and restart, or apply it with `nats stream edit %s -- %s`",
				channel.Name, strings.Join(waiting, " "), shell.Quote(m.StreamOf(channel.Stream).Name()))
		}
	}
	if count > 1 {
		warning += fmt.Sprintf("; further channels with such a limit: %d", count-1)
	}
	return warning
}
