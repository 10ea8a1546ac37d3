// Package certs serves the certificate that an operator has configured for this member
// ([cluster.tls]) to the mesh and to the NATS routes. It picks up renewed files without a
// restart and warns before the certificate expires. A Reloader is safe for concurrent use.
//
// An expired certificate fails only new connections, so the cluster works until a link breaks.
package certs

import (
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"holdfast/node/config"
)

// Reloader holds this member's certificate, and reads its files again for handshakes.
type Reloader struct {
	read   func() (*tls.Config, error) // config.Config.MeshTLS
	logger *slog.Logger

	mu      sync.Mutex
	last    *tls.Config // the last usable configuration
	failure string      // the error of the last read; empty: none
	readAt  time.Time   // when the files were read last
}

// ReloadInterval is the least time between two reads of the files. Anybody can start any number
// of handshakes, so a handshake must not always cause a read.
const ReloadInterval = time.Second

// Load reads the certificate. It returns nil if the operator has configured none.
func Load(cfg *config.Config, logger *slog.Logger) (*Reloader, error) {
	first, err := cfg.MeshTLS()
	if first == nil || err != nil {
		return nil, err
	}
	return &Reloader{read: cfg.MeshTLS, logger: logger, last: first}, nil
}

// TLSConfig returns the configuration for both ends of a connection between members. The
// certificate authority stays the one that Load read. The peer may have any name; the caller compares the
// one that it expects with the DNS names of the peer's certificate.
func (c *Reloader) TLSConfig() *tls.Config {
	cfg := c.last.Clone()
	// The standard checks use one time for every peer, and need a host name. VerifyConnection replaces them.
	cfg.InsecureSkipVerify, cfg.ClientAuth = true, tls.RequireAnyClientCert
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		return verifyPeer(state.PeerCertificates, cfg.RootCAs, earliestDate(c.current()))
	}
	cfg.Certificates = nil // otherwise a client that dials an IP address would bypass GetCertificate
	cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &c.current().Certificates[0], nil }
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.current().Certificates[0], nil }
	return cfg
}

// current returns the configuration in the files. It returns the last usable one while the files
// are unusable (they may be half replaced), or hold a certificate that the other members would
// refuse.
func (c *Reloader) current() *tls.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.readAt) < ReloadInterval {
		return c.last
	}
	c.readAt = now
	fresh, err := c.read()
	if err == nil {
		fresh.RootCAs = c.last.RootCAs // as far as this node knows, the other members trust the same authority
	}
	if _, expired := ownEnd(c.last); err == nil && expired == nil {
		_, err = ownEnd(fresh)
	}
	if err == nil {
		c.last, c.failure = fresh, ""
	} else if c.failure != err.Error() {
		c.failure = err.Error()
		c.logger.Error("cannot use the new certificate of this member; keeping the current one", "error", err)
	}
	return c.last
}

const (
	// expiryNotice is how long before a certificate expires the warnings begin.
	expiryNotice = 30 * 24 * time.Hour
	// warningInterval is the time between two warnings.
	warningInterval = 24 * time.Hour
)

// WatchExpiry checks the expiry once a day until done is closed.
func (c *Reloader) WatchExpiry(done <-chan struct{}) {
	ticker := time.NewTicker(warningInterval)
	defer ticker.Stop()
	for {
		c.warnOfExpiry()
		select {
		case <-ticker.C:
		case <-done:
			return
		}
	}
}

// warnOfExpiry logs a line if the certificate has expired or will soon.
func (c *Reloader) warnOfExpiry() {
	mesh := c.current()
	now := earliestDate(mesh)
	end, err := ownEnd(mesh)
	const renew = "renew the files of [cluster.tls]; a new certificate is used without a restart"
	switch {
	case err != nil:
		c.logger.Error("the other members refuse the certificate of this member: "+renew, "error", err)
	case end.Sub(now) < expiryNotice:
		c.logger.Warn("the certificate of this member, or one in its chain, expires soon: "+renew, "end", end)
	}
}

// Check adds a complaint to cfg if the other members would refuse the certificate now.
func Check(cfg *config.Config) {
	mesh, err := cfg.MeshTLS()
	if mesh == nil || err != nil {
		return // none is configured, or config.Load reports the error
	}
	if _, err := ownEnd(mesh); err != nil {
		cfg.Complain("cluster.tls.cert", "cluster.tls.cert: the other members would refuse %s: %v", cfg.Cluster.TLS.Cert, err)
	}
}
