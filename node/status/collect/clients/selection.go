package clients

import (
	"bytes"
	"encoding/hex"
	"slices"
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
