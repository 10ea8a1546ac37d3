// Package testcert issues member certificates for tests. The product does not link it.
package testcert

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/node/config"
)

// Authority signs certificates for members and writes them to Files.
type Authority struct {
	t           *testing.T
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	Files       config.TLS
	// Member is the name in the certificates that it issues; "": n1.
	Member string
	// Addresses are further names in the certificates that it issues.
	Addresses []net.IP
}

// NewAuthority creates an authority whose files are in a temporary directory.
func NewAuthority(t *testing.T) *Authority {
	t.Helper()
	directory := t.TempDir()
	a := &Authority{t: t, Files: config.TLS{Cert: filepath.Join(directory, "n.pem"), Key: filepath.Join(directory, "n.key"), CA: filepath.Join(directory, "ca.pem")}}
	a.key = newKey(t)
	a.certificate = &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(10, 0, 0), IsCA: true, BasicConstraintsValid: true}
	a.WriteCA()
	return a
}

// WriteCA writes the authority's own certificate to Files.CA.
func (a *Authority) WriteCA() { a.write(a.Files.CA, "CERTIFICATE", a.sign(a.certificate, a.key)) }

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (a *Authority) sign(template *x509.Certificate, key *ecdsa.PrivateKey) []byte {
	a.t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, key.Public(), a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return der
}

func (a *Authority) write(file, kind string, der []byte) {
	a.t.Helper()
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		a.t.Fatal(err)
	}
}

// Issue writes a key and a certificate for the member that expires in so many days.
func (a *Authority) Issue(serial int64, days int) { a.IssueFrom(serial, time.Time{}, days) }

// IssueFrom is like Issue, and the certificate is not valid before begin.
func (a *Authority) IssueFrom(serial int64, begin time.Time, days int) {
	a.t.Helper()
	key := newKey(a.t)
	a.write(a.Files.Cert, "CERTIFICATE", a.sign(&x509.Certificate{
		SerialNumber: big.NewInt(serial), DNSNames: []string{cmp.Or(a.Member, "n1")}, IPAddresses: a.Addresses, NotBefore: begin, NotAfter: time.Now().AddDate(0, 0, days),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, key))
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	a.write(a.Files.Key, "PRIVATE KEY", der)
}

// PresentedSerial returns the serial number of the certificate that the server at address
// presents.
func (a *Authority) PresentedSerial(address string) int64 {
	a.t.Helper()
	own, err := tls.LoadX509KeyPair(a.Files.Cert, a.Files.Key)
	if err != nil {
		a.t.Fatal(err)
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		a.t.Fatal(err)
	}
	defer conn.Close()
	client := tls.Client(conn, &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true})
	if err := client.Handshake(); err != nil {
		a.t.Fatal(err)
	}
	return client.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
}

// Trusting returns the configuration of a client that trusts the authority in a file.
func Trusting(t *testing.T, file string) *tls.Config {
	t.Helper()
	authority, err := os.ReadFile(file)
	pool := x509.NewCertPool()
	if err != nil || !pool.AppendCertsFromPEM(authority) {
		t.Fatalf("%s has no certificate: %v", file, err)
	}
	return &tls.Config{RootCAs: pool}
}
