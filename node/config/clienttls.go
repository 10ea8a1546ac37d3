package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// ClientTLS names the files (PEM) with which the client port speaks TLS: both or none.
type ClientTLS struct {
	Cert string `toml:"cert" kind:"path"`
	Key  string `toml:"key" kind:"path"`
}

// ClientCertificate loads the certificate of nats.tls. It is nil when none is configured.
func (c *Config) ClientCertificate() (*tls.Certificate, error) {
	files := c.NATS.TLS
	if files == (ClientTLS{}) {
		return nil, nil
	}
	if files.Cert == "" || files.Key == "" {
		return nil, errors.New("cert and key are both required")
	}
	certificate, err := loadKeyPair(files.Cert, files.Key)
	if err != nil {
		return nil, err
	}
	return &certificate, nil
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	certText, err := readAll(certFile)
	if err != nil {
		return tls.Certificate{}, tlsFileError{"cert", err}
	}
	keyText, err := readPrivate(keyFile)
	if err != nil {
		return tls.Certificate{}, tlsFileError{"key", err}
	}
	certificate, err := tls.X509KeyPair(certText, keyText)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("load %s with %s: %w", certFile, keyFile, err)
	}
	return certificate, nil
}

// ClientAddress returns the HOST:PORT at which clients reach this node: nats.advertise, or else nats.listen. If the
// node listens on every interface, the host is that of its entry in the member list. The result is "" if the
// configuration does not tell.
func (c *Config) ClientAddress() string {
	if c.NATS.Advertise != "" {
		return c.NATS.Advertise
	}
	host, port, why := splitAddress(c.NATS.Listen)
	if self := c.self(); self != nil && everyInterface(host) && !strings.HasSuffix(self.Mesh, ":0") { // port 0: the default entry
		host, _, _ = splitAddress(self.Mesh)
	}
	if why != "" || port == 0 || everyInterface(host) {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

func (c *Config) checkClientPort() {
	if _, err := c.ClientCertificate(); err != nil {
		c.complainOfTLS("nats.tls", err)
	}
	if address := c.NATS.Advertise; address != "" && notDiallable(address) != "" {
		c.source.complain("nats.advertise", "nats.advertise = %q: must be a HOST:PORT that clients can connect to, such as 10.0.0.1:4222", address)
	}
}

// complainOfTLS complains about the key of a table whose file has the error, or else about the table.
func (c *Config) complainOfTLS(table string, err error) {
	key := table
	if file, ok := errors.AsType[tlsFileError](err); ok {
		key += "." + file.key
	}
	c.source.complain(key, "%s: %v", table, err)
}
