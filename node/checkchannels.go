package node

import (
	"slices"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/status/monitorclient"
)

// channelHarms reports the channels of a running node that use a foreign stream without being named. They stay, but they show that
// programs open such channels, and their next one would be refused.
func channelHarms(monitor string, cfg *config.Config) []forecast.Harm {
	if cfg.Stan == nil {
		return nil
	}
	const rule = "%s: this release lets a new channel of NATS Streaming use a stream of your own only if [stan.channels] names it"
	channels, err := monitorclient.JoinedChannels(monitor)
	if err != nil {
		return []forecast.Harm{forecast.NewHarm(forecast.Notice, rule+"; the node's channels cannot be read: %v", cfg.Name, err)}
	}
	unnamed := slices.DeleteFunc(channels, cfg.Stan.Settings().Names)
	if len(unnamed) == 0 {
		return nil
	}
	const remedy = ", and the channel %q uses such a stream; add the table [stan.channels.%[2]q], or one with a pattern for all such channels. " +
		"If no program opens further ones, pass --allow-loss"
	return []forecast.Harm{forecast.NewHarm(forecast.CutsOffClients, rule+remedy, cfg.Name, unnamed[0])}
}
