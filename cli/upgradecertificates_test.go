package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/node/status/events"
	"holdfast/protocol"
	"holdfast/test/testcert"
)

func TestAnUpgradeThatLocksDevicesOutNeedsConsent(t *testing.T) {
	t.Parallel()
	const weak, previous = "mqtt_weak_certificates", protocol.MaxLevel - 1
	authority := testcert.NewAuthority(t)
	authority.Issue(2, 1)
	files := authority.Files
	key := sure(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	named := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true}
	}
	signed := sure(x509.CreateCertificate(rand.Reader, named("intermediate"), named("root"), key.Public(), key))
	intermediate := writeFile(t, "intermediate.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})))
	finding := []health.Problem{{Kind: weak, Text: "is connected"}}
	past := []events.Event{{Kind: weak, Time: time.Now().AddDate(0, 0, -20), Text: "was connected"}, {Kind: weak, Time: time.Now(), Ends: true}}
	for name, c := range map[string]struct {
		level        int
		problems     []health.Problem
		events       []events.Event
		cafile, keys string
		want         string
	}{
		"good certificates":         {level: previous, cafile: files.CA},
		"a present finding":         {level: previous, cafile: files.CA, problems: finding, want: "is connected"},
		"an absent device":          {level: previous, cafile: files.CA, events: past, want: "was connected"},
		"a cafile without the root": {level: previous, cafile: intermediate, want: "add the root"},
		"a site that is strict":     {level: previous, cafile: intermediate, events: past, keys: "mqtt.strict_certificates = true\n"},
		"a site that says false":    {level: previous, cafile: files.CA, events: past, keys: "mqtt.strict_certificates = false\n", want: "was connected"},
		"an upgraded node":          {level: protocol.MaxLevel, cafile: intermediate, events: past},
	} {
		monitor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var page any = node.Status{Name: "n1", Cluster: "holdfast", MaxLevel: c.level, Problems: c.problems}
			if r.URL.Path == "/events" {
				page = events.List{Events: append([]events.Event{}, c.events...)}
			}
			json.NewEncoder(w).Encode(page)
		}))
		defer monitor.Close()
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "holdfast.toml"), "mqtt.include = 'mosquitto.conf'\n"+c.keys)
		writeFile(t, filepath.Join(dir, "mosquitto.conf"), fmt.Sprintf("listener 8883 127.0.0.1\nrequire_certificate true\n"+
			"use_identity_as_username true\ncafile %s\ncertfile %s\nkeyfile %s\n", c.cafile, files.Cert, files.Key))
		cfg := sure(config.Load(filepath.Join(dir, "holdfast.toml"), config.Overrides{}))
		target := checkTarget{monitor: monitor.Listener.Addr().String()}

		var out strings.Builder
		err := compareWithNode(&out, target, cfg, false)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: the check ends with %v, want %q", name, err, c.want)
		}
		out.Reset()
		if err := compareWithNode(&out, target, cfg, true); err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: with consent, the check ends with %v:\n%s", name, err, &out)
		}
	}
}
