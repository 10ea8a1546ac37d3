package outbox

import (
	"strings"

	"holdfast/node/machine/internal/wildcard"
)

// RepublishedPattern returns a pattern that covers every subject which a destination of republishing
// can yield. The machine must not run the transform itself, which is the NATS server's code.
func RepublishedPattern(destination string) string {
	tokens := strings.Split(destination, ".")
	for i, token := range tokens {
		_, function, isFunction := strings.Cut(token, "{{")
		switch name, _, _ := strings.Cut(function, "("); {
		case !isFunction:
			if len(token) > 1 && token[0] == '$' && strings.Trim(token[1:], "+-0123456789") == "" {
				tokens[i] = wildcard.AnyToken
			}
		case yieldsOneToken(strings.ToLower(strings.Trim(name, " \t"))):
			tokens[i] = wildcard.AnyToken
		default:
			return strings.Join(append(tokens[:i], wildcard.AnyTail), ".")
		}
	}
	return strings.Join(tokens, ".")
}

func yieldsOneToken(function string) bool {
	return function == "wildcard" || function == "partition" || function == "left" || function == "right" || function == "random"
}
