package sitelink

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// AuthorityID names an authority by its SubjectPublicKeyInfo (DER). The name stays when the authority gets a new date.
func AuthorityID(publicKey []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(publicKey)) }

// Authorities has the IDs of a hub's authorities that take part in a replacement, or did so in the last one. The zero
// value is that of a hub that has never replaced its authority.
type Authorities struct {
	Current []string // the hub's ca.pem has them
	Removed []string
}

// Changing reports whether a replacement has begun and is not finished.
func (a Authorities) Changing() bool { return len(a.Current) > 1 }

// Concern reports whether the replacement matters to a site that trusts these authorities. Otherwise the site
// recognises its hub by an authority of the operator.
func (a Authorities) Concern(trusted []string) bool {
	return containsAny(trusted, a.Current) || containsAny(trusted, a.Removed)
}

// Outdated says what is wrong with an invitation that trusts these authorities, or returns "".
func (a Authorities) Outdated(trusted []string) string {
	lacks := func(id string) bool { return !slices.Contains(trusted, id) }
	switch {
	case a.Concern(trusted) && slices.ContainsFunc(a.Current, lacks):
		return "the invitation lacks the hub's new authority"
	case containsAny(trusted, a.Removed):
		return "the invitation still trusts the authority that the hub has removed"
	}
	return ""
}

func containsAny(list, wanted []string) bool {
	return slices.ContainsFunc(wanted, func(id string) bool { return slices.Contains(list, id) })
}
