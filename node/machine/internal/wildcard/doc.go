// Package wildcard checks NATS subjects and matches them against patterns. In a pattern, "*" stands
// for one token and a final ">" for one or more tokens.
//
// Three structures serve many patterns at once, and each owns its patterns. Router finds the stream
// of a subject. Index finds the filters that cover a subject. Table relates patterns to each other.
// The results decide replicated state, so they must never change.
package wildcard
