package statusbuilder

import (
	"holdfast/internal/health"
	"holdfast/node/stan"
	"holdfast/node/status/nodestatus"
)

// describeChannelLimits warns of the limits in this member's [stan] that wait.
func (o *Observer) describeChannelLimits(s *nodestatus.Status) {
	if o.config.Stan == nil {
		return
	}
	account, _ := o.links.StreamingAccount(o.config.Stan) // the start has checked it
	if warning := stan.LimitWarning(o.member.Machine(), account, o.config.Stan.Settings()); warning != "" {
		nodestatus.AddWarnings(s, health.ChannelLimit, warning)
	}
}
