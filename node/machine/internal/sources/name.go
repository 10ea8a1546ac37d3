package sources

import (
	"crypto/sha256"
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
	or := func(text string) string {
		if text == "" {
			return wildcard.AnyTail
		}
		return text
	}
	from, to := []string{or(source.FilterSubject)}, []string{wildcard.AnyTail}
	if len(source.SubjectTransforms) > 0 {
		from, to = nil, nil
	}
	for _, t := range source.SubjectTransforms {
		from, to = append(from, or(t.Source)), append(to, or(t.Destination))
	}
	return name + " " + strings.Join(from, "\f") + " " + strings.Join(to, "\f")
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
