package sources

import (
	"cmp"
	"crypto/sha256"
	"iter"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/wildcard"
)

// Name identifies a source within its stream: the origin's name, the filters and the destinations,
// separated by spaces. The header Nats-Stream-Source contains it (composeIName of the NATS server).
func Name(source *server.StreamSource) string {
	name := source.Name
	if source.External != nil {
		name += ":" + ShortHash(source.External.ApiPrefix)
	}
	if source.Consumer != nil {
		name += ":C=" + ShortHash(source.Consumer.Name)
	}
	from, to := []string{cmp.Or(source.FilterSubject, wildcard.AnyTail)}, []string{wildcard.AnyTail}
	if len(source.SubjectTransforms) > 0 {
		from, to = nil, nil
	}
	for _, t := range source.SubjectTransforms {
		from, to = append(from, cmp.Or(t.Source, wildcard.AnyTail)), append(to, cmp.Or(t.Destination, wildcard.AnyTail))
	}
	return name + " " + strings.Join(from, "\f") + " " + strings.Join(to, "\f")
}

// originOf returns the part of a Name that names the origin, and its consumer if the source has one.
func originOf(name string) string {
	origin, _, _ := strings.Cut(name, " ")
	return origin
}

// filtersOf yields the filters in a Name.
func filtersOf(name string) iter.Seq[string] {
	_, rest, _ := strings.Cut(name, " ")
	filters, _, _ := strings.Cut(rest, " ")
	return strings.FieldsFuncSeq(filters, func(r rune) bool { return r == '\f' })
}

// ShortHash is getHash of the NATS server.
func ShortHash(text string) string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(text))
	for i := range 8 {
		sum[i] = digits[int(sum[i])%len(digits)]
	}
	return string(sum[:8])
}
