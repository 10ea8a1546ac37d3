package wire

import (
	"bytes"
	"cmp"
	"crypto/sha256"

	"github.com/nats-io/nats-server/v2/server"
)

// AckSubject is the parsed subject of an ack.
type AckSubject struct {
	Scope       []byte // domain.account, see Scope; empty in the short form
	Key         []byte // stream.consumer
	Deliveries  uint64
	StreamSeq   uint64
	ConsumerSeq uint64
	Timestamp   int64 // of the message
}

// The numbers of tokens in the two forms of an ack's subject. The short form is
// $JS.ACK.<stream>.<consumer>.<deliveries>.<stream seq>.<consumer seq>.<time>.<pending>. The longer
// form has a domain and an account after $JS.ACK, and may have more tokens at the end.
const (
	AckTokens       = 9
	AckTokensLonger = 11
)

// ParseAck parses the subject of an ack. The result aliases subject.
func ParseAck(subject []byte) (AckSubject, bool) {
	var ends [AckTokensLonger]int // end offsets of the tokens
	tokens := 0
	for at := 0; at <= len(subject); at++ {
		if at == len(subject) || subject[at] == '.' {
			if tokens < len(ends) {
				ends[tokens] = at
			}
			tokens++
		}
	}
	name := 2
	if tokens >= AckTokensLonger {
		name = 4
	} else if tokens != AckTokens {
		return AckSubject{}, false
	}
	number := func(token int) (n uint64, ok bool) {
		return ParseNumber(subject[ends[token-1]+1 : ends[token]])
	}
	a := AckSubject{Key: subject[ends[name-1]+1 : ends[name+1]]}
	if name > 2 {
		a.Scope = subject[ends[1]+1 : ends[3]]
	}
	var ok [4]bool
	var timestamp uint64
	a.Deliveries, ok[0] = number(name + 2)
	a.StreamSeq, ok[1] = number(name + 3)
	a.ConsumerSeq, ok[2] = number(name + 4)
	timestamp, ok[3] = number(name + 5)
	a.Timestamp = int64(timestamp)
	return a, ok == [4]bool{true, true, true, true} && a.StreamSeq > 0
}

// IsAckSubject reports whether a text that has not come as a subject is one that a client could send an ack to.
func IsAckSubject(text []byte) bool {
	return bytes.HasPrefix(text, []byte(AckPrefix)) && server.IsValidPublishSubject(string(text)) && !bytes.ContainsAny(text, " \t\r\n")
}

// Scope returns the two tokens by which the long form of a subject names a domain and an account:
// the domain or "_", and the hash of the account's name as nats-server computes it.
func Scope(domain, account string) string {
	const hashSize = 8
	hash := sha256.Sum256([]byte(account))
	for i, b := range hash[:hashSize] {
		hash[i] = digits[int(b)%len(digits)]
	}
	return cmp.Or(domain, "_") + "." + string(hash[:hashSize])
}

// ParseFlowResponse parses the subject of a response to a flow control request, which is
// $JS.FC.[<scope>.]<stream>.<consumer>.<word>. The results alias subject.
func ParseFlowResponse(subject []byte) (scope, key, word []byte) {
	rest := subject[len(FlowPrefix):]
	end := bytes.LastIndexByte(rest, '.')
	if end < 0 {
		return nil, nil, nil
	}
	key, word = rest[:end], rest[end+1:]
	if bytes.Count(key, []byte{'.'}) == 3 {
		end = bytes.LastIndexByte(key[:bytes.LastIndexByte(key, '.')], '.')
		scope, key = key[:end], key[end+1:]
	}
	return scope, key, word
}

// ParseNumber reads a decimal number that fits an int64.
func ParseNumber(text []byte) (uint64, bool) {
	const most = 18
	if len(text) == 0 || len(text) > most+1 {
		return 0, false
	}
	n := uint64(0)
	for _, digit := range text {
		if digit < '0' || digit > '9' {
			return 0, false
		}
		n = n*10 + uint64(digit-'0')
	}
	return n, n < 1<<63
}
