package natsembed

import "holdfast/node/config"

// AdmitsAnybody reports whether a client of a checked configuration needs no login.
func AdmitsAnybody(cfg *config.Config) (bool, error) {
	in, err := readConfigured(cfg, false)
	if err != nil {
		return false, err
	}
	opts := in.options
	// The server then adds a no_auth_user by itself.
	hasOnlySystemAccount := len(in.accounts) == 1 && in.accounts[0].name == in.systemAccount() && !in.hasAuthorization && !in.hasOperator()
	return !hasLogins(opts) || opts.NoAuthUser != "" || opts.MQTT.NoAuthUser != "" || hasOnlySystemAccount, nil
}
