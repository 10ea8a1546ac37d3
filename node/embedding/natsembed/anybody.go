package natsembed

import "holdfast/node/config"

// AdmitsAnybody reports whether a client of a checked configuration needs no login.
func AdmitsAnybody(cfg *config.Config) (bool, error) {
	in, err := readSettings(cfg)
	if err != nil {
		return false, err
	}
	opts := in.options
	return !hasLogins(opts) || in.admitsBesideSystemAccount() || opts.NoAuthUser != "" || opts.MQTT.NoAuthUser != "", nil
}
