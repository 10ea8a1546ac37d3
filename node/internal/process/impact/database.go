package impact

import (
	"errors"
	"os"

	"holdfast/internal/forecast"
	"holdfast/internal/host/shell"
	"holdfast/node/config"
)

// ImportCommand returns the command that imports the database of mqtt.include, or "" if this machine has no such database.
func ImportCommand(cfg *config.Config) string {
	mosquitto := cfg.Mosquitto()
	if mosquitto == nil || mosquitto.Database == "" {
		return ""
	}
	if _, err := os.Stat(mosquitto.Database); errors.Is(err, os.ErrNotExist) {
		return ""
	}
	command := "holdfast migrate --from-mosquitto "
	file, overrides := cfg.Origin()
	if overrides.Copy != "" { // the paths of a copy do not last
		return command + shell.Path(mosquitto.Database)
	}
	command += shell.Path(cfg.MQTT.Include)
	if file != "" {
		command += " -c " + shell.Path(file)
	}
	if overrides.Store != "" {
		command += " --store " + shell.Path(overrides.Store)
	}
	return command
}

// harmsWithoutImport stops no edit, because the operator may want to begin empty.
func (c *comparison) harmsWithoutImport() []forecast.Harm {
	if c.next.ImportCommand == "" || !c.LacksMQTTData {
		return nil
	}
	const format = "Mosquitto's retained messages and sessions were not imported; run `%s` before a device connects"
	return []forecast.Harm{c.harm(forecast.Notice, format, c.next.ImportCommand)}
}
