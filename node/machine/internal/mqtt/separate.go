package mqtt

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
)

// This file has an index of the sessions that the broker gives to strangers. It is not part of the state.

// SeparateSessions returns those of a client ID, sorted by their IDs. The caller must not change the slice. r may be nil.
func (r *Registry) SeparateSessions(clientID string) []*Session {
	if r == nil {
		return nil
	}
	return r.separate[clientID]
}

func (r *Registry) addIfSeparate(s *Session) {
	if !mqttlog.IsSeparate(s.ClientID) {
		return
	}
	clientID := mqttlog.PresentedID(s.ClientID)
	r.separate[clientID] = append(r.separate[clientID], s)
	slices.SortFunc(r.separate[clientID], func(a, b *Session) int { return strings.Compare(a.ClientID, b.ClientID) })
}

func (r *Registry) removeIfSeparate(s *Session) {
	if !mqttlog.IsSeparate(s.ClientID) {
		return
	}
	clientID := mqttlog.PresentedID(s.ClientID)
	r.separate[clientID] = without(r.separate[clientID], s)
	if len(r.separate[clientID]) == 0 {
		delete(r.separate, clientID)
	}
}
