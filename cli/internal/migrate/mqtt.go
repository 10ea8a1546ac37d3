package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/migrateapi"
	"holdfast/internal/mqtt/mqttlog"
)

// This file has the rules for the streams of the MQTT gateway, which the target converts at the end of each run.

// refuseMQTTTogether leaves all streams of the MQTT gateway out if one is. The target would convert a mix of two states.
func refuseMQTTTogether(jobs []*job) {
	mqtt := slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return !slices.Contains(mqttlog.GatewayStreams[:], j.name) })
	failed := slices.IndexFunc(mqtt, func(j *job) bool { return j.err != nil })
	for _, j := range mqtt {
		if failed >= 0 && j.err == nil {
			j.err = refusal(fmt.Sprintf("it belongs with %q, which was not migrated", mqtt[failed].name))
		}
	}
}

// awaitConversion returns when the target has converted the MQTT sessions. It fails if a queue has dropped messages.
func awaitConversion(ctx context.Context, jobs []*job) error {
	at := slices.IndexFunc(jobs, func(j *job) bool { return j.name == mqttlog.GatewaySessions && j.err == nil })
	if at < 0 {
		return nil
	}
	j := jobs[at]
	for {
		var state *migrateapi.State
		err := retry(ctx, retryLimit, func() (_ bool, err error) {
			state, err = j.target.state(ctx, migrateapi.Inspect, j.info)
			return false, err
		})
		if err != nil {
			return fmt.Errorf("wait for the conversion of the MQTT sessions: %w", err)
		}
		switch c := state.Conversion; {
		case c.Waits:
			return errors.New("the conversion of the MQTT sessions waits; `holdfast status` at the target says why")
		case c.Running:
			_ = sleep(ctx, retryPause) // the next request notices an interruption
		case c.OverflowIndex > j.before.Conversion.OverflowIndex:
			return fmt.Errorf("the queues of MQTT sessions such as %q have dropped their oldest messages; before the devices connect, "+
				"raise max_queued_messages or max_queued_mb in [mqtt] on every member, reload, and run the command again", c.Overflowed)
		default:
			return nil
		}
	}
}
