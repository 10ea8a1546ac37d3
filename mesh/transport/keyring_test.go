package transport

import (
	"crypto/x509"
	"testing"
)

func TestKeyringsConnectWhileTheyShareASecret(t *testing.T) {
	next := []byte("the next secret, long enough too")
	ring := func(name string, secrets ...[]byte) *Keyring {
		k, err := NewKeyring(secrets[0], name)
		if err == nil {
			err = k.Rotate(secrets[len(secrets)-1])
		}
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	presented := func(k *Keyring) (all []*x509.Certificate) {
		for _, der := range k.certificates().Certificate {
			c, err := x509.ParseCertificate(der)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, c)
		}
		return all
	}
	connect := func(a, b *Keyring) bool { return a.verify(presented(b)) == nil && b.verify(presented(a)) == nil }
	old, both, fresh := ring("n1", secret), ring("n2", secret, next), ring("n3", next)
	if !connect(old, both) || !connect(both, fresh) || connect(old, fresh) {
		t.Error("keyrings must connect exactly if they share a secret")
	}
	if fresh.verify(append(presented(ring("n2", secret)), presented(both)...)) == nil {
		t.Error("a certificate for another key counts")
	}
	if both.Retire(); connect(old, both) || !connect(both, fresh) {
		t.Error("after Retire, exactly the new secret must count")
	}
}
