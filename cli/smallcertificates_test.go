package cli

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"testing"
)

func TestCertificatesKeepTheKindOfKeyThatTheOperatorHasChosen(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ init, add, want string }{
		{"", "--rsa", "RSA SHA256-RSA"},
		{"--rsa", "", "RSA SHA256-RSA"},
		{"--rsa", "--rsa=false", "ECDSA ECDSA-SHA256"},
	} {
		dir := t.TempDir()
		for _, command := range []string{"init --secure n1=10.0.0.1 " + c.init, "authority add " + c.add, "authority switch", "prepare"} {
			expect(t, command+" --dir "+dir, 0)
		}
		leaf := sure(tls.LoadX509KeyPair(filepath.Join(dir, "n1/nats.pem"), filepath.Join(dir, "n1/nats.key"))).Leaf
		equal(t, "the key and the signature", fmt.Sprint(leaf.PublicKeyAlgorithm, leaf.SignatureAlgorithm), c.want)
		equal(t, "the DNS names", fmt.Sprint(leaf.DNSNames), "[localhost 10.0.0.1 127.0.0.1]")
	}
	expect(t, "init --open --rsa n1=10.0.0.1 --dir "+t.TempDir(), exitUsage, "--rsa needs --secure")
}
