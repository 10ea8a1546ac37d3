// Package tunnel carries a TCP connection from a client of a hub to the ssh port of a site's member, through the site's
// uplink. [Connect] is the client (client.go), and each member of a site has a [Server] (server.go).
//
//	client                                    each member with an uplink
//	   ── Call: empty ───────────────────────────►
//	   ◄─ ToHub: offer ───────────────────────────    the first offer names the carrier
//	   ── ToSite: request ───────────────────────►    the carrier dials the member's ssh port
//	   ◄─ ToHub, ToSite: frames of package pipe ─►    a refusal is a frame that aborts the pipe
//
// Package sitelink has the subjects. Every member offers, because a hub may not know yet that an uplink is dead. A
// tunnel needs neither a leader nor a majority at the site, so it also reaches a site that does not serve.
//
// The site does not trust the hub. A request names a member, and the site knows its address. The hub's permissions
// keep the subjects to its administrators, and ssh decides who may log in.
package tunnel

// The offer and the request are JSON, and an interface between releases.
type (
	offer struct {
		Carrier        string `json:"carrier"`
		BytesPerSecond int64  `json:"bytes_per_second,omitempty"` // the site's cap
	}
	request struct {
		Member string `json:"member"`
		User   string `json:"user"` // only for the site's log
	}
)
