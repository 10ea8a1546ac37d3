package sitelink

import "bytes"

// Tunnel is the prefix of the subjects of one site's tunnels. They lie below the site's API, where JetStream sends
// nothing for a client. Each ends with the tunnel's ID.
type Tunnel string

// AllTunnels matches the subjects of every site's tunnels.
const AllTunnels = "$JS.*.API.TUNNEL.>"

// TunnelOf returns the prefix of a site.
func TunnelOf(site string) Tunnel { return Tunnel(apiOf(site) + ".TUNNEL.") }

// Call returns the subject that reaches each member with an uplink.
func (t Tunnel) Call(id string) string { return string(t) + "CALL." + id }

// ToSite returns the subject that reaches the member that carries a tunnel.
func (t Tunnel) ToSite(carrier, id string) string { return string(t) + "IN." + carrier + "." + id }

// ToHub returns the subject that reaches the client of the hub.
func (t Tunnel) ToHub(id string) string { return string(t) + "OUT." + id }

// IsTunnel reports whether a subject is one of a tunnel. AllTunnels also matches the acks of a consumer TUNNEL of a stream API.
func IsTunnel(subject []byte) bool {
	rest, found := bytes.CutPrefix(subject, []byte("$JS."))
	if !found {
		return false
	}
	site, rest, _ := bytes.Cut(rest, []byte("."))
	return bytes.HasPrefix(rest, []byte("API.TUNNEL.")) && !IsReserved(string(site))
}
