package difference

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/tomltext"
)

// value is a TOML value. Only shown may be printed.
type value struct{ exact, shown string }

// secretKey matches the keys whose values are not shown. A wrong nkey may be a seed.
var secretKey = regexp.MustCompile(`(?i)pas+w|pass|hash|secret|token|seed|nkey`)

func valueOf(key string, content any) value {
	return value{exact: literal(key, content, false), shown: literal(key, content, true)}
}

func literal(key string, content any, shown bool) string {
	if shown && secretKey.MatchString(key) && !strings.HasSuffix(fold(key), "_file") {
		return "(hidden)"
	}
	var parts []string
	switch content := content.(type) {
	case string:
		if shown && strings.Contains(content, "-----BEGIN") {
			return "(" + cmp.Or(describeCertificates([]byte(content)), "hidden") + ")"
		}
		return strconv.Quote(content)
	case time.Time:
		return content.Format(time.RFC3339Nano)
	case map[string]any:
		for _, inner := range slices.Sorted(maps.Keys(content)) {
			parts = append(parts, inner+" = "+literal(inner, content[inner], shown))
		}
		return tomltext.InlineTable(parts)
	case []any, []map[string]any:
		for _, element := range elements(content) {
			parts = append(parts, literal(key, element, shown))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return fmt.Sprint(content)
}

// elements returns the elements of a list. Any other value counts as a list of one.
func elements(content any) (list []any) {
	switch content := content.(type) {
	case []any:
		return content
	case []map[string]any:
		for _, table := range content {
			list = append(list, table)
		}
		return list
	}
	return []any{content}
}

// describeCertificates returns "" for a text without a certificate. It gives no fingerprint, because the certificates
// of a plan are those of a rehearsal.
func describeCertificates(text []byte) string {
	var all []string
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue
		}
		names := slices.Clone(c.DNSNames)
		for _, address := range c.IPAddresses {
			if !slices.Contains(names, address.String()) {
				names = append(names, address.String())
			}
		}
		covers := cmp.Or(strings.Join(names, " "), c.Subject.CommonName)
		all = append(all, fmt.Sprintf("for %q by %q from %s until %s", covers, c.Issuer.CommonName, c.NotBefore.Format(time.DateOnly), c.NotAfter.Format(time.DateOnly)))
	}
	return strings.Join(all, " and ")
}
