package keyorder

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// Metadata is the key in a consumer's metadata whose value is a Rule.
	Metadata = "holdfast.ordered_by"
	// maxToken is the highest token that a Rule can name.
	maxToken = 63
)

// Rule says which part of a subject is its key. Bit n stands for token n, counted from 1.
type Rule uint64

const (
	None         Rule = 0 // the consumer has no keys
	WholeSubject Rule = 1
)

// RuleOf returns the rule of a consumer. With an error, the rule is None.
func RuleOf(config *server.ConsumerConfig) (Rule, error) {
	value, wanted := config.Metadata[Metadata]
	if !wanted {
		return None, nil
	}
	switch rule := parse(value); {
	case rule == None:
		return None, fmt.Errorf(`%.64q is not a key; use "subject", or different token numbers from 1 to %d as in "subject:2,3"`, value, maxToken)
	case config.AckPolicy != server.AckExplicit:
		return None, errors.New("each message must be acknowledged by itself; set ack_policy to explicit")
	case config.DeliverPolicy == server.DeliverLastPerSubject && rule != WholeSubject:
		return None, errors.New(`the deliver policy last_per_subject needs the whole subject as the key; use "subject" or another policy`)
	default:
		return rule, nil
	}
}

func parse(value string) (rule Rule) {
	if value == "subject" {
		return WholeSubject
	}
	list, ok := strings.CutPrefix(value, "subject:")
	if !ok {
		return None
	}
	for number := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseUint(strings.Trim(number, " "), 10, 8)
		if err != nil || n < 1 || n > maxToken || rule&(1<<n) != 0 {
			return None
		}
		rule |= 1 << n
	}
	return rule
}

// appendTokens appends those of the rule's tokens that the subject has, with dots between them.
// So the subjects that have none of them share one key.
func (r Rule) appendTokens(dst []byte, subject string) []byte {
	for left, first := r>>1, true; left != 0 && subject != ""; left >>= 1 {
		var token string
		if token, subject, _ = strings.Cut(subject, "."); left&1 == 0 {
			continue
		}
		if !first {
			dst = append(dst, '.')
		}
		dst, first = append(dst, token...), false
	}
	return dst
}
