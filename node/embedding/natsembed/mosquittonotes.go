package natsembed

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/node/config"
)

// mosquittoNotes returns what the operator should know about valid files. Each list has the most important first.
// The texts name files instead of keys, because a user of --mosquitto has written no key.
func (in *included) mosquittoNotes(cfg *config.Config) (notes, warnings []string) {
	files := in.mosquitto
	if files == nil {
		return nil, nil
	}
	if in.isNATSClosed {
		warnings = append(warnings, closedNATSWarning(cfg))
	}
	for _, l := range files.Listeners {
		if isOpenToNetwork(l) {
			warnings = append(warnings, l.Start.Problemf("anybody on the network can read and publish all topics at port %d", l.Port).Error())
		}
	}
	for _, warning := range files.Warnings {
		warnings = append(warnings, warning.Error())
	}
	if cfg.Mosquitto().IsLocal {
		notes = append(notes, cfg.MQTT.Include+" has no listener, so only this machine can connect; for others, add `listener 1883`")
	}
	for _, difference := range files.Differences {
		notes = append(notes, difference.Error())
	}
	sizeNotes, sizeWarnings := in.payloadNotes(cfg.NATS.Include)
	notes, warnings = append(notes, sizeNotes...), append(warnings, sizeWarnings...)
	var unused []string
	for _, line := range cfg.Mosquitto().Unused {
		unused = append(unused, line.Key)
	}
	if len(unused) > 0 {
		slices.Sort(unused)
		notes = append(notes, fmt.Sprintf("these keys of %s have no effect: %s", cfg.MQTT.Include, strings.Join(slices.Compact(unused), ", ")))
	}
	return notes, warnings
}

func closedNATSWarning(cfg *config.Config) string {
	reason := cfg.MQTT.Include + " restricts access"
	if cfg.Mosquitto().IsLocal {
		reason = cfg.MQTT.Include + " admits only this machine"
	}
	text := "NATS clients get 'Authorization Violation', and the console admits nobody, because " + reason + ", and they have no user; "
	if file, _ := cfg.Origin(); file != "" {
		return text + "add one with `holdfast user add NAME --admin -c " + shell.Path(file) + "`, " +
			"or set open_nats = true in [mqtt] to admit everybody"
	}
	return text + "run `touch holdfast.toml && holdfast user add NAME --admin -c holdfast.toml`, and start again with `-c holdfast.toml`"
}

func (in *included) noteMosquitto(cfg *config.Config) {
	notes, warnings := in.mosquittoNotes(cfg)
	for _, text := range warnings {
		cfg.Warn(mosquittoKey, "%s", text)
	}
	if in.mosquitto != nil {
		for _, l := range in.mosquitto.Listeners {
			warnOfClosedListener(cfg, l.Listener)
		}
	}
	for _, text := range notes {
		cfg.Note(mosquittoKey, "%s", text)
	}
}

// logMosquitto is noteMosquitto for a start.
func (in *included) logMosquitto(cfg *config.Config, logger *slog.Logger) {
	notes, warnings := in.mosquittoNotes(cfg)
	for _, text := range warnings {
		logger.Warn("check the configuration", "note", text)
	}
	for _, text := range notes {
		logger.Info("about Mosquitto's files", "note", text)
	}
}
