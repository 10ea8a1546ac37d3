package config

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"holdfast/internal/host/shell"
	"holdfast/mesh/transport"
)

// maxCredentialBytes bounds what is read of a secret or certificate file.
const maxCredentialBytes = 1 << 20

// Permissions that a secret or key must not have: reading or more by
// everybody, writing by the group. Reading by the group is allowed, because
// systemd's credentials and a file of root for a service's group look so.
const forbiddenMode fs.FileMode = 0o027

// Secret reads the cluster secret, without white space around it. It is nil
// when no secret_file is configured.
func (c *Config) Secret() ([]byte, error) { return readSecret(c.Cluster.SecretFile) }

// PreviousSecret is Secret for previous_secret_file.
func (c *Config) PreviousSecret() ([]byte, error) { return readSecret(c.Cluster.PreviousSecretFile) }

func readSecret(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	content, err := readPrivate(path)
	if err != nil {
		return nil, err
	}
	secret := bytes.TrimSpace(content)
	if len(secret) < transport.MinSecret {
		return nil, fmt.Errorf("the secret in %s has %d bytes, at least %d are needed (openssl rand -base64 32)", path, len(secret), transport.MinSecret)
	}
	return secret, nil
}

// MeshTLS loads the operator's certificates for connections between members.
// It is nil when none are configured.
func (c *Config) MeshTLS() (*tls.Config, error) {
	files := c.Cluster.TLS
	if files == (TLS{}) {
		return nil, nil
	}
	if files.Cert == "" || files.Key == "" || files.CA == "" {
		return nil, errors.New("cert, key and ca are all required")
	}
	certificate, err := loadKeyPair(files.Cert, files.Key)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(certificate.Leaf.DNSNames, c.Name) {
		return nil, tlsFileError{"cert", fmt.Errorf("the certificate in %s is for %q: this member's name %q must be among its DNS names", files.Cert, certificate.Leaf.DNSNames, c.Name)}
	}
	authorities, err := readAll(files.CA)
	if err != nil {
		return nil, tlsFileError{"ca", err}
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(authorities) {
		return nil, tlsFileError{"ca", fmt.Errorf("%s has no certificate in PEM form", files.CA)}
	}
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{certificate},
		RootCAs:      pool,
		ClientCAs:    pool,
		ClientAuth:   tls.RequireAndVerifyClientCert,
		Time:         func() time.Time { return plausible(time.Now(), certificate.Leaf) },
	}, nil
}

// tlsFileError is an error in the file that one key of [cluster.tls] or [nats.tls] names.
type tlsFileError struct {
	key string
	error
}

func (e tlsFileError) Unwrap() error { return e.error }

// plausible returns the time at which to check certificates. A clock that shows a time
// before the member's own one began was not set yet: many machines start in 1970. Halfway
// to its end, those that were issued at about the same time hold as well.
func plausible(now time.Time, own *x509.Certificate) time.Time {
	if now.Before(own.NotBefore) {
		return own.NotBefore.Add(own.NotAfter.Sub(own.NotBefore) / 2)
	}
	return now
}

// CertificatesEnd tells until when the certificates of MeshTLS hold together: the
// member's own and those that lead from it to the authority's. The error says why the
// other members would refuse them at the given time.
func CertificatesEnd(mesh *tls.Config, now time.Time) (time.Time, error) {
	own := mesh.Certificates[0]
	between := x509.NewCertPool()
	for _, der := range own.Certificate[1:] {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return time.Time{}, err
		}
		between.AddCert(certificate)
	}
	var chains [][]*x509.Certificate
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		var err error
		if chains, err = own.Leaf.Verify(x509.VerifyOptions{Roots: mesh.RootCAs, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
			return time.Time{}, err
		}
	}
	var end time.Time
	for _, chain := range chains {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(end) {
			end = first.NotAfter
		}
	}
	return end, nil
}

// readPrivate reads a file that must not be open to everybody.
func readPrivate(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&forbiddenMode != 0 {
		return nil, fmt.Errorf("%s is accessible to other users (mode %04o): %s", path, mode, closeTo(path))
	}
	content, err := readAll(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w: %s", err, closeTo(path))
	}
	return content, err
}

// closeTo says how a file is made readable for the node and nobody else.
func closeTo(path string) string {
	return fmt.Sprintf("chown root:holdfast %[1]s && chmod 640 %[1]s for the service, chmod 600 for a node that you run yourself", shell.Path(path))
}

// readAll reads a text file; see plainText.
func readAll(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxCredentialBytes))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return []byte(plainText(content)), nil
}
