package site

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/host/shell"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
)

// NATSHub is a hub that runs nats-server. Holdfast does not edit its files.
type NATSHub struct {
	Domain        string
	Addresses     []string // HOST:PORT of its leafnodes port
	AuthorityFile string
}

// Invite writes the invitation of a site to a file, and returns the steps for the hub's operator. If the file is an
// earlier invitation of the site, its password stays unless newPassword is set.
func (h *NATSHub) Invite(site config.Site, path string, newPassword bool) (steps string, err error) {
	password, err := randomPassword(&site.PasswordHash)
	if earlier, missing := config.PeekHub(path); missing == nil && !newPassword {
		password = earlier.Hub.Password
		site.PasswordHash, err = hashOf(password)
	}
	if err != nil {
		return "", err
	}
	if err := site.Check(); err != nil {
		return "", err
	}
	if err := site.CheckFilters(nil); err != nil {
		return "", err
	}
	invitation, err := newInvitation(&site, password, h.AuthorityFile)
	if err != nil {
		return "", err
	}
	invitation.Domain, invitation.Addresses = h.Domain, h.Addresses
	invitation.received = subjectsOf(&site, nil)
	if err := invitation.Check(); err != nil {
		return "", err
	}
	return h.steps(&site), writeInvitation(path, invitation)
}

func (h *NATSHub) steps(site *config.Site) string {
	var text strings.Builder
	permissions := sitelink.Permissions(h.Domain, site.Name, site.Copies())
	fmt.Fprintf(&text, `Once, merge this into the configuration of each server (nats-server 2.15.4 or later), and restart it.
The leafnodes block also needs its port, and a tls block with the hub's certificate and timeout: 10.

  jetstream { domain: %s }
  feature_flags { js_api_reply_v2: true }
  leafnodes { no_advertise: true, write_deadline: "150s", authorization { timeout: 11 } }

Add this to the users of the account with the streams, and reload each server:

  { user: %s, password: %s, allowed_connection_types: [LEAFNODE], permissions: {
    publish: %s
    subscribe: %s
  } }
`, plainJSON(h.Domain), plainJSON(sitelink.Login(site.Name)), plainJSON(site.PasswordHash), plainJSON(permissions.Publish.Allow), plainJSON(permissions.Subscribe.Allow))
	for i, c := range site.Copies() {
		if c.Direction == sitelink.ToHub {
			fmt.Fprintf(&text, "\nAdd this to the sources in the JSON configuration of %s, and run `nats stream edit %s --config FILE`:\n\n  %s\n",
				site.Collect[i].Into, shell.Quote(site.Collect[i].Into), plainJSON(c.Source(site.Name)))
			continue
		}
		request := server.CreateConsumerRequest{Stream: c.Stream, Config: *c.Consumer()}
		subject := fmt.Sprintf(server.JSApiDurableCreateT, c.Stream, request.Config.Name)
		fmt.Fprintf(&text, "\nCreate the consumer from which the site mirrors %s:\n\n  nats request %s %s\n", c.Stream, shell.Quote(subject), shell.Quote(plainJSON(request)))
	}
	return text.String()
}
