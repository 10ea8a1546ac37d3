package difference

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const root = "/etc/holdfast/holdfast.toml"

func files(site string, more ...string) Files {
	all := Files{root: []byte(`include = ["site.toml"]`), "/etc/holdfast/site.toml": []byte(site)}
	for pair := range slices.Chunk(more, 2) {
		all["/etc/holdfast/"+pair[0]] = []byte(pair[1])
	}
	return all
}

func certificate(t *testing.T, year int) (text, description string) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"n1"}, NotAfter: time.Date(year, 1, 2, 0, 0, 0, 0, time.UTC)}
	template.NotBefore, template.Subject.CommonName = time.Unix(0, 0), "edge"
	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	encoded := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return string(encoded), fmt.Sprintf(`for "n1" by "edge" from 1970-01-01 until %d-01-02`, year)
}

func TestTheSiteIsDescribedOnceAndByItsThings(t *testing.T) {
	oldCertificate, from := certificate(t, 2030)
	newCertificate, to := certificate(t, 2040)
	old := files(`
		cluster.member = [{ name = "n1", host = "a" }, { name = "n2", host = "b" }]
		user = [{ name = "app", password_hash = "one" }, { name = "eve", admin = true }]
		stream = [{ name = "ORDERS", max_age = "30d", consumer = [{ name = "worker" }] }]`,
		"nats.conf", "a", "nats.pem", oldCertificate)
	const site = `
		store_limit_mb = 99
		cluster.member = [{ name = "n2", host = "b", leaving = true }, { name = "n1", host = "a" }]
		user = [{ name = "app", password_hash = "two" }]
		bucket = [{ name = "flags", account = "APP", history = 5 }]
		site = [{ name = "shop", password_hash = "three" }]
		[[stream]]
		name = "ORDERS"
		max_age = "1d"`
	got := Describe(root, []Member{
		{"n1", old, files(site, "nats.conf", "b", "nats.pem", newCertificate)},
		{"n2", old, files(site, "nats.conf", "b", "nats.pem", oldCertificate)},
	})
	want := []string{
		`change member "n2": leaving not set -> true`,
		`change user "app": another password_hash`,
		`remove user "eve"`,
		`add bucket "flags" in account "APP": history = 5`,
		`no longer declare consumer "worker" of stream "ORDERS"; the cluster keeps it`,
		`change stream "ORDERS": max_age "30d" -> "1d"`,
		`add site "shop": password_hash = (hidden)`,
		`add setting store_limit_mb: 99`,
		`change certificate nats.pem: ` + from + ` -> ` + to + ` (on n1)`,
		`change file nats.conf`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Each part of a configuration is absent, or has one of two values. Every part that differs must be named, no other
// part may be, and no secret may be shown.
func TestRandomPairsShowEveryDifferenceAndNoSecret(t *testing.T) {
	parts := []struct{ file, format, word string }{
		{"site.toml", "[[user]]\nname = 'app'\npassword_hash = 'hush%d'", `user "app"`},
		{"_parent/common.toml", "[[user]]\nname = 'bot'\nnkey = 'hush%d'", `user "bot"`},
		{"site.toml", "[[stream]]\nname = 'A'\nsources = [{ name = 'S%d' }]", `stream "A"`},
		{"site.toml", "[[stream]]\nname = 'B'\nmetadata = { api_token = 'hush%d' }", `stream "B"`},
		{"site.toml", "[[object_store]]\nname = 'o'\n[[object_store.consumer]]\nname = 'c'\nmax_deliver = %d", `consumer "c"`},
		{"site.toml", "[[cluster.member]]\nname = 'n1'\nhost = 'h%d'", `member "n1"`},
		{"conf/hub.toml", "[hub]\nPassword = 'hush%d'", "hub.Password"},
		{"conf/hub.toml", "[[site]]\nname = 's'\n[[site.collect]]\nstream = 'S%d'", `site "s"`},
		{"conf/hub.toml", "[stan.channels.'a.*']\nmax_age = '%dh'", "stan.channels.a.*.max_age"},
		{"nats.conf", "password: hush%d", "nats.conf"},
		{"unused.toml", "password = 'hush%d'", "unused.toml"},
		{"site.toml", "# comment %d", ""},
	}
	build := func(choices []int) Files {
		all := files("", "conf/hub.toml", "", "_parent/common.toml", "")
		all[root] = []byte(`include = ["site.toml", "/etc/holdfast/conf/hub.toml", "../common.toml"]`)
		for i, part := range parts {
			if name := "/etc/holdfast/" + part.file; choices[i] > 0 {
				all[name] = fmt.Appendf(all[name], part.format+"\n", choices[i])
			}
		}
		return all
	}
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var a, b []int
		for range parts {
			a = append(a, random.IntN(3))
		}
		b = slices.Clone(a)
		for range random.IntN(4) {
			b[random.IntN(len(b))] = random.IntN(3)
		}
		text := strings.Join(Describe(root, []Member{{"n1", build(a), build(b)}}), "\n")
		if (text == "") != slices.Equal(a, b) || strings.Contains(text, "hush") {
			t.Fatalf("seed %d: from %v to %v:\n%s", seed, a, b, text)
		}
		for i, part := range parts {
			if part.word != "" && strings.Contains(text, part.word) != (a[i] != b[i]) {
				t.Fatalf("seed %d: %s went from %d to %d:\n%s", seed, part.word, a[i], b[i], text)
			}
		}
	}
}

func TestAMalformedFileIsOnlyNamed(t *testing.T) {
	old := files("[[user]]\nname = 'app'")
	next := maps.Clone(old)
	next["/etc/holdfast/site.toml"] = []byte("password = hush")
	if got := Describe(root, []Member{{"n1", old, next}}); !slices.Equal(got, []string{"change file site.toml"}) {
		t.Errorf("got %q", got)
	}
}
