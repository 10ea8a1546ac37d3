package clients

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"iter"
	"slices"
	"strings"

	"holdfast/node/mqtt/broker"
)

// selection decides which connections or sessions a page needs, while they pass in any order. It admits all parts of the first
// Limit+1 clients that a query selects, and few others. So a page describes about as many clients as it shows.
type selection struct {
	Query
	firstIDs []string // so far, in order
	key, id  []byte   // buffers, so that a refusal allocates nothing
}

// selects reports whether the query covers the client of a connection or a session. It leaves the client's ID in s.id.
func (s *selection) selects(protocol, name string, c *Connection) bool {
	if s.User != "" && c.User != s.User {
		return false
	}
	s.key = appendKey(s.key[:0], protocol, name, c)
	if s.Match != "" && !bytes.Contains(bytes.ToLower(s.key), []byte(s.Match)) {
		return false
	}
	s.id = hex.AppendEncode(s.id[:0], s.key)
	return (s.ID == "" || string(s.id) == s.ID) && string(s.id) > s.After
}

// firstName returns a name below which the query selects no client.
func (s *selection) firstName() string {
	key, _ := hex.DecodeString(cmp.Or(s.ID, s.After)) // the part before an error is a lower bound too
	name, _, _ := strings.Cut(string(key), "\x00")
	return name
}

// endsBefore reports whether admits would refuse all clients from that name on. It relies on the name that begins each ID.
func (s *selection) endsBefore(name string) bool {
	lastID := s.ID
	if len(s.firstIDs) > s.Limit {
		lastID = s.firstIDs[s.Limit]
	}
	s.id = hex.AppendEncode(s.id[:0], []byte(name))
	return lastID != "" && string(s.id) > lastID
}

// admits is selects for the clients that may still be on the page.
func (s *selection) admits(protocol, name string, c *Connection) bool {
	isFull := len(s.firstIDs) > s.Limit
	if !s.selects(protocol, name, c) || (isFull && string(s.id) > s.firstIDs[s.Limit]) {
		return false
	}
	id := string(s.id)
	if at, isKnown := slices.BinarySearch(s.firstIDs, id); !isKnown {
		if isFull {
			s.firstIDs = s.firstIDs[:s.Limit]
		}
		s.firstIDs = slices.Insert(s.firstIDs, at, id)
	}
	return true
}

// devices yields the connections of a broker that the page may need. The caller passes each to admits, so that the page fills.
func (s *selection) devices(account string, b *broker.Broker) iter.Seq[broker.Peer] {
	return func(yield func(broker.Peer) bool) {
		if account != s.Account {
			return
		}
		first := s.firstName()
		for p := range b.OpenPeers(first) {
			if s.endsBefore(p.ClientID) {
				break
			}
			if !yield(p) {
				return
			}
		}
		if first == "" && s.WithTraffic { // the ended ones have no name, and their rates depend on the open ones; see takeSample
			for p := range b.UnnamedPeers() {
				if !yield(p) {
					return
				}
			}
		}
		for p := range b.EndedPeers() {
			if p.ClientID >= first && !s.endsBefore(p.ClientID) && !yield(p) {
				return
			}
		}
	}
}
