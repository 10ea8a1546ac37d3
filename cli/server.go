package cli

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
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
		read := fileReader(l.credentials)
		token := func() (string, error) {
			text, err := read()
			if err != nil {
				return "", err
			}
			return nkeys.ParseDecoratedJWT(text)
		}
		options = append(options, nats.UserJWT(token, func(nonce []byte) ([]byte, error) {
			pair, err := seedIn(read)
			if err != nil {
				return nil, err
			}
			return pair.Sign(nonce)
		}))
	}
	if l.nkey != "" {
		pair, err := seedIn(fileReader(l.nkey))
		if err != nil {
			return nil, err
		}
		public, err := pair.PublicKey()
		if err != nil || !nkeys.IsValidPublicUserKey(public) {
			return nil, fmt.Errorf("%s is not the seed of a user", l.nkey)
		}
		options = append(options, nats.Nkey(public, pair.Sign))
	}
	if l.certificate != "" || l.key != "" {
		readCertificate, readKey := fileReader(l.certificate), fileReader(l.key)
		options = append(options, nats.ClientTLSConfig(func() (pair tls.Certificate, err error) {
			certificate, noCertificate := readCertificate()
			key, noKey := readKey()
			if err = cmp.Or(noCertificate, noKey); err == nil {
				pair, err = tls.X509KeyPair(certificate, key)
			}
			if err != nil {
				return pair, fmt.Errorf("the client certificate: %w", err)
			}
			return pair, nil
		}, nil))
	}
	if l.authority != "" {
		options = append(options, nats.RootCAs(l.authority))
	}
	if l.tlsFirst {
		options = append(options, nats.TLSHandshakeFirst())
	}
	return nats.Connect(url, options...)
}

// fileReader returns a function that reads a file, as the NATS client does several times. It reads a pipe only once.
// It reads a regular file each time, so that a reconnection uses a renewed login.
func fileReader(path string) func() ([]byte, error) {
	read := func() ([]byte, error) { return os.ReadFile(path) }
	if info, err := os.Stat(path); err != nil || info.Mode().IsRegular() {
		return read
	}
	return sync.OnceValues(read)
}

func seedIn(read func() ([]byte, error)) (nkeys.KeyPair, error) {
	text, err := read()
	if err != nil {
		return nil, err
	}
	return nkeys.ParseDecoratedNKey(text)
}
