package config

import "log/slog"

// Values of Log.Format.
const (
	LogText = "text"
	LogJSON = "json"
)

// Log configures the log, which the program writes to standard error.
type Log struct {
	Level  string `toml:"level" kind:"word"`  // debug, info, warn or error
	Format string `toml:"format" kind:"word"` // LogText or LogJSON
}

var logLevels = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "warning": slog.LevelWarn, "error": slog.LevelError,
}

// MinLevel returns the lowest level that is logged.
func (l Log) MinLevel() slog.Level { return logLevels[l.Level] }

func (c *Config) checkLog() {
	if _, known := logLevels[c.Log.Level]; !known {
		c.source.complain("log.level", `log.level = %q: must be "debug", "info", "warn" or "error"`, c.Log.Level)
	}
	if format := c.Log.Format; format != LogText && format != LogJSON {
		c.source.complain("log.format", "log.format = %q: must be %q or %q", format, LogText, LogJSON)
	}
}
