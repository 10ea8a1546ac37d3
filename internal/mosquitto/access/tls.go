package access

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mosquitto/openssl"
)

var versions = map[string]uint16{
	"": tls.VersionTLS12, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
}

func (ld *loader) loadTLS(l *Listener) {
	t := &l.TLS
	authorities := slices.Concat(ld.certificates(t.CAFile), ld.certificates(t.CAPath))
	if t.RequiresCertificate {
		l.trust = ld.loadTrust(t, authorities)
	}
	certificate, key := ld.readPEM(t.Certificate), ld.readPEM(t.Key)
	if certificate == nil || key == nil {
		return
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		ld.refuse(t.Certificate.Problemf("certfile and keyfile: %v", err))
		return
	}
	addIntermediates(&pair, authorities)
	ld.noteMissingCiphers(t)
	l.TLSConfig = &tls.Config{
		Certificates: []tls.Certificate{pair}, MinVersion: versions[t.Version.Word()], CipherSuites: ld.cipherSuites(t.Ciphers),
	}
	if l.trust != nil {
		l.TLSConfig.ClientAuth = tls.RequireAnyClientCert
		// Unlike the other hooks, this one also runs for a resumed session.
		l.TLSConfig.VerifyConnection = func(state tls.ConnectionState) error {
			return l.trust.verify(state.PeerCertificates)
		}
	}
}

// readPEM drops the byte order marks that `cat` leaves between files. Package pem would skip the block behind such a mark.
func (ld *loader) readPEM(line conf.Line) []byte {
	return bytes.ReplaceAll(ld.read(line), []byte("\ufeff"), nil)
}

// blocks refuses a file without a block of that kind.
func (ld *loader) blocks(line conf.Line, kind string) (all [][]byte) {
	content := ld.readPEM(line)
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == kind {
			all = append(all, block.Bytes)
		}
	}
	if content != nil && all == nil {
		ld.refuse(line.Problemf("%s: %s has no %s in PEM form", line.Key, line.Value, kind))
	}
	return all
}

func (ld *loader) certificates(line conf.Line) (all []*x509.Certificate) {
	for _, der := range ld.blocks(line, "CERTIFICATE") {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			ld.warn(line.Problemf("%s: a certificate is left out: %v", line.Key, err))
			continue
		}
		all = append(all, certificate)
	}
	return all
}

// addIntermediates completes a lone certificate from cafile, as OpenSSL does. Many sites rely on that with Let's Encrypt.
func addIntermediates(pair *tls.Certificate, authorities []*x509.Certificate) {
	if len(pair.Certificate) > 1 {
		return
	}
	last := pair.Leaf
	for range authorities {
		at := slices.IndexFunc(authorities, func(a *x509.Certificate) bool {
			return bytes.Equal(a.RawSubject, last.RawIssuer) && last.CheckSignatureFrom(a) == nil
		})
		if at < 0 || bytes.Equal(authorities[at].RawSubject, authorities[at].RawIssuer) {
			return
		}
		last = authorities[at]
		pair.Certificate = append(pair.Certificate, last.Raw)
	}
}

// suites are those that both Go and OpenSSL's default have, by OpenSSL's names. Go's own default lacks some that old firmware needs.
var suites = map[string]uint16{
	"ECDHE-ECDSA-AES128-GCM-SHA256": tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
	"ECDHE-ECDSA-AES256-GCM-SHA384": tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
	"ECDHE-ECDSA-CHACHA20-POLY1305": tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
	"ECDHE-ECDSA-AES128-SHA256":     tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256,
	"ECDHE-ECDSA-AES128-SHA":        tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA,
	"ECDHE-ECDSA-AES256-SHA":        tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA,
	"ECDHE-RSA-AES128-GCM-SHA256":   tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	"ECDHE-RSA-AES256-GCM-SHA384":   tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	"ECDHE-RSA-CHACHA20-POLY1305":   tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	"ECDHE-RSA-AES128-SHA256":       tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,
	"ECDHE-RSA-AES128-SHA":          tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA,
	"ECDHE-RSA-AES256-SHA":          tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA,
	"AES128-GCM-SHA256":             tls.TLS_RSA_WITH_AES_128_GCM_SHA256,
	"AES256-GCM-SHA384":             tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
	"AES128-SHA256":                 tls.TLS_RSA_WITH_AES_128_CBC_SHA256,
	"AES128-SHA":                    tls.TLS_RSA_WITH_AES_128_CBC_SHA,
	"AES256-SHA":                    tls.TLS_RSA_WITH_AES_256_CBC_SHA,
}

// wideCipherWords stand for all of those suites.
var wideCipherWords = []string{"DEFAULT", "HIGH", "ALL"}

// idleCipherWords change nothing among those suites.
var idleCipherWords = strings.Fields(`!aNULL !eNULL !NULL !ADH !LOW !MEDIUM !EXP !EXPORT !SSLv2 !MD5 !RC4 !DES !3DES !DSS !PSK !SRP
	!CAMELLIA @STRENGTH`)

// securityLevels are those that Holdfast can apply. A higher one also excludes suites.
var securityLevels = []string{"@SECLEVEL=0", "@SECLEVEL=1", "@SECLEVEL=2"}

// cipherWords needs no separator before a command, as in DEFAULT@SECLEVEL=1.
func cipherWords(line conf.Line) []string {
	return strings.FieldsFunc(strings.ReplaceAll(line.Value, "@", ":@"), func(r rune) bool { return strings.ContainsRune(":, ", r) })
}

// securityLevel returns the last one in a list of ciphers.
func securityLevel(line conf.Line) int {
	for _, word := range slices.Backward(cipherWords(line)) {
		if level := slices.Index(securityLevels, word); level >= 0 {
			return level
		}
	}
	return openssl.DefaultSecurityLevel
}

func (ld *loader) noteMissingCiphers(t *conf.TLS) {
	if versions[t.Version.Word()] == tls.VersionTLS13 {
		return
	}
	var missing []string
	hasDefaults := !t.Ciphers.IsSet()
	for _, word := range cipherWords(t.Ciphers) {
		hasDefaults = hasDefaults || slices.Contains(wideCipherWords, word)
		if strings.Index(word, "-") > 0 && word[0] != '!' && suites[word] == 0 {
			missing = append(missing, word)
		}
	}
	if len(missing) > 0 {
		ld.differ(t.Ciphers.Problemf("a device cannot connect if it has only these ciphers: %s", strings.Join(missing, ", ")))
	}
	if hasDefaults {
		ld.differ(conf.Problem{File: t.Certificate.File, Text: "a device cannot connect if it has only rare ciphers of TLS 1.2, " +
			"such as those with DHE or CCM; see docs/reference/mosquitto.md"})
	}
}

// cipherSuites reads the common forms of OpenSSL's list. It refuses the others, because they may exclude a suite.
func (ld *loader) cipherSuites(line conf.Line) (chosen []uint16) {
	words := cipherWords(line)
	hasAll := !line.IsSet()
	for _, word := range words {
		switch {
		case slices.Contains(wideCipherWords, word):
			hasAll = true
		case strings.Index(word, "-") > 0, strings.HasPrefix(word, "TLS_"), slices.Contains(idleCipherWords, word), slices.Contains(securityLevels, word):
		default:
			ld.refuse(line.Problemf("ciphers: Holdfast cannot read %q; list the names that `openssl ciphers` prints for this value", word))
			return nil
		}
	}
	for name, suite := range suites {
		if (hasAll || slices.Contains(words, name)) && !slices.Contains(words, "!"+name) {
			chosen = append(chosen, suite)
		}
	}
	if len(chosen) == 0 {
		ld.refuse(line.Problemf("ciphers: Holdfast has none of these; add one such as ECDHE-RSA-AES128-GCM-SHA256"))
	}
	return chosen
}
