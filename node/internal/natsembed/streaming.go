package natsembed

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/machine"
)

// StreamingAccount returns the account of the [stan] table, as the state machine names it.
func StreamingAccount(cfg *config.Config) (string, error) {
	in, err := readIncluded(cfg.NATS.Include)
	if err != nil {
		return "", err
	}
	return in.streamingAccount(cfg.Stan)
}

// streamingAccount requires an account with JetStream, because channels are streams.
func (in *included) streamingAccount(stan *config.Stan) (string, error) {
	wanted := cmp.Or(stan.Account, server.DEFAULT_GLOBAL_ACCOUNT)
	var names []string
	for _, a := range in.served() {
		switch {
		case a.name != wanted:
			names = append(names, a.name)
		case a.name == server.DEFAULT_GLOBAL_ACCOUNT:
			return machine.DefaultAccount, nil
		default:
			return a.name, nil
		}
	}
	if len(names) == 0 {
		return "", errors.New("[stan] needs an account with JetStream, and nats.include has none: enable jetstream for the account of the NATS Streaming clients")
	}
	return "", fmt.Errorf("stan.account = %q: must be an account with JetStream (%s); enable jetstream for it in nats.include", stan.Account, strings.Join(names, ", "))
}

// CheckStreaming adds a complaint to cfg if the [stan] table has no usable account.
func CheckStreaming(cfg *config.Config) {
	if cfg.Stan == nil {
		return
	}
	if in, err := readIncluded(cfg.NATS.Include); err == nil { // otherwise Check complains
		if _, err := in.streamingAccount(cfg.Stan); err != nil {
			cfg.Complain("stan.account", "%v", err)
		}
	}
}
