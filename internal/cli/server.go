package cli

import (
	"cmp"
	"os"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/node/config"
)

// serverFlags adds the flags of a command that connects to the cluster as a NATS client. The
// function that it returns makes the connection, with any further options.
func serverFlags(cmd *cobra.Command) func(...nats.Option) (*nats.Conn, error) {
	flags := cmd.Flags()
	server := flags.String("server", "", "the `URL` of a node, with user and password if required (default: the address in --config, or $NATS_URL, or nats://"+config.DefaultListen+")")
	credentials := flags.String("creds", "", "a NATS credentials `FILE`")
	certificate := flags.String("tlscert", "", "a TLS client certificate `FILE` (PEM)")
	key := flags.String("tlskey", "", "the private key `FILE` of that certificate (PEM)")
	authority := flags.String("tlsca", "", "the CA certificate `FILE` (PEM) that signed the server's certificate, if the system does not trust that CA")
	file := configFlag(cmd, "take the node's address from this configuration `FILE`")
	return func(options ...nats.Option) (*nats.Conn, error) {
		url := *server
		if url == "" && file() != "" {
			cfg, err := config.Peek(file(), "nats.listen")
			if err != nil {
				return nil, err
			}
			if url, err = localAddress(cfg.NATS.Listen, "nats.listen", "--server"); err != nil {
				return nil, err
			}
		}
		options = append(options, nats.Name(cmd.CommandPath()))
		if *credentials != "" {
			options = append(options, nats.UserCredentials(*credentials))
		}
		if *certificate != "" || *key != "" {
			options = append(options, nats.ClientCert(*certificate, *key))
		}
		if *authority != "" {
			options = append(options, nats.RootCAs(*authority))
		}
		return nats.Connect(cmp.Or(url, os.Getenv("NATS_URL"), "nats://"+config.DefaultListen), options...)
	}
}
