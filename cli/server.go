package cli

import (
	"cmp"
	"os"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
)

// serverFlags adds the flags of a command that connects to the cluster as a NATS client. The
// function that it returns makes the connection, with any further options.
func serverFlags(cmd *cobra.Command) func(...nats.Option) (*nats.Conn, error) {
	flags := cmd.Flags()
	server := flags.String("server", "", "the `URL` of a node, with user and password if required (default: the address in --config, or $NATS_URL, or nats://"+config.DefaultListen+")")
	var as login
	flags.StringVar(&as.credentials, "creds", "", "a NATS credentials `FILE`")
	flags.StringVar(&as.certificate, "tlscert", "", "a TLS client certificate `FILE` (PEM)")
	flags.StringVar(&as.key, "tlskey", "", "the private key `FILE` of that certificate (PEM)")
	flags.StringVar(&as.authority, "tlsca", "", "the CA certificate `FILE` (PEM) that signed the server's certificate, if the system does not trust that CA")
	file := configFlag(cmd, "take the node's address from this configuration `FILE`")
	return func(options ...nats.Option) (*nats.Conn, error) {
		url := *server
		if url == "" && file() != "" {
			var err error
			if url, err = clientAddress(file()); err != nil {
				return nil, err
			}
		}
		return as.connect(cmd, cmp.Or(url, os.Getenv("NATS_URL"), "nats://"+config.DefaultListen), options...)
	}
}

// clientAddress returns the address at which the node with a configuration file accepts clients of this machine. The
// running node comes before its file, which may have been edited.
func clientAddress(file string) (string, error) {
	if monitor, found := config.RunningMonitor(file); found {
		if listen, err := node.ClientAddress(monitor); err == nil {
			return localAddress(listen, "nats.listen", "--server")
		}
	}
	cfg, err := config.Peek(file, "nats.listen")
	if err != nil {
		return "", err
	}
	return localAddress(cfg.NATS.Listen, "nats.listen", "--server")
}

// login is how a command authenticates itself and a NATS server. The strings name files, and may be empty.
type login struct {
	credentials, nkey, certificate, key, authority string
	tlsFirst                                       bool
}

func (l *login) connect(cmd *cobra.Command, url string, options ...nats.Option) (*nats.Conn, error) {
	options = append(options, nats.Name(cmd.CommandPath()))
	if l.credentials != "" {
		options = append(options, nats.UserCredentials(l.credentials))
	}
	if l.nkey != "" {
		option, err := nats.NkeyOptionFromSeed(l.nkey)
		if err != nil {
			return nil, err
		}
		options = append(options, option)
	}
	if l.certificate != "" || l.key != "" {
		options = append(options, nats.ClientCert(l.certificate, l.key))
	}
	if l.authority != "" {
		options = append(options, nats.RootCAs(l.authority))
	}
	if l.tlsFirst {
		options = append(options, nats.TLSHandshakeFirst())
	}
	return nats.Connect(url, options...)
}
