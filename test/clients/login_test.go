package clients

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/testcert"
)

// login is what the operator gives to a client.
type login struct {
	urls, user, password string
	authority            string // a file
}

func (s *site) login(owner servers.Owner, user string) login {
	password := strings.TrimSpace(read(owner, s.path("clients", user+".password")))
	return login{urls: s.urls(), user: user, password: password, authority: s.path("ca.pem")}
}

// variables returns the login as the manual's samples read it.
func (l login) variables() []string {
	return []string{
		"NATS_URL=" + l.urls, "NATS_CA=" + l.authority, "NATS_USER=" + l.user, "NATS_PASSWORD=" + l.password,
		"LOGIN=" + l.user + ":" + l.password, "CURL_CA_BUNDLE=" + l.authority,
	}
}

// refusals are patterns of a client's output when it cannot connect.
type refusals struct {
	wrongPassword, unknownAuthority string
	// authorityOf1969 is "" for a client that connects with the ca.pem of release 0.5.
	authorityOf1969 string
}

// checkLogins calls works with each login that must work. With each other login it starts the client, which must fail.
func (s *site) checkLogins(t *testing.T, user string, want refusals, client starter, works func(*testing.T, login)) {
	right := s.login(t, user)
	wrongPassword, unknown, old := right, right, right
	wrongPassword.password = "wrong"
	unknown.authority = testcert.NewAuthority(t).Files.CA
	old.authority = s.authorityOf1969(t)
	for _, c := range []struct {
		name    string
		login   login
		refusal string
	}{
		{"RightLogin", right, ""},
		{"WrongPassword", wrongPassword, want.wrongPassword},
		{"UnknownAuthority", unknown, want.unknownAuthority},
		{"AuthorityOf1969", old, want.authorityOf1969},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.refusal == "" {
				works(t, c.login)
			} else {
				client(t, c.login).fails(c.refusal)
			}
		})
	}
}

// authorityOf1969 returns the file that a client still has if release 0.5 made the site, and deploy has renewed it.
func (s *site) authorityOf1969(t *testing.T) string {
	authority, err := tls.LoadX509KeyPair(s.path("ca.pem"), s.path("authority", "ca.key"))
	must(t, err)
	old := authority.Leaf
	old.NotBefore, old.SerialNumber = time.Unix(0, 0).AddDate(0, 0, -1), nil
	der, err := x509.CreateCertificate(rand.Reader, old, old, old.PublicKey, authority.PrivateKey)
	must(t, err)
	path := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return path
}
