package natsprivate

import (
	"cmp"
	"net"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// A client may send any user name and any nkey beside its real credentials, and the server keeps them all. This file follows
// the server's decision in processClientOrLeafAuthentication, to tell which of them it has checked.

// Verified returns the login that a client has proved, and the client ID if it is an MQTT device. The login is "" for a token,
// for a user that admits anybody, and after an auth callout that has named no user. The Sender must be a client.
func (s Sender) Verified(opts *server.Options) (login, clientID string) {
	mu := at[sync.RWMutex](s.client, layout().mu)
	mu.RLock()
	defer mu.RUnlock()
	if injector, is := (*at[net.Conn](s.client, deviceFields().socket)).(*standIn); is {
		return injector.verifiedLogin, injector.clientID
	}
	return verifiedLogin(s.client, opts), ""
}

// VerifiedLogin is the first result of Sender.Verified.
func (r Record) VerifiedLogin() string {
	opts := CurrentOptions(r.server)
	r.mutex().RLock()
	defer r.mutex().RUnlock()
	return verifiedLogin(r.client, opts)
}

// Vouch sets the result of Sender.Verified for the following messages.
func (in *Injector) Vouch(login, clientID string) {
	socket := (*at[net.Conn](in.client, deviceFields().socket)).(*standIn)
	socket.verifiedLogin, socket.clientID = login, clientID
}

// verifiedLogin needs the client's lock.
func verifiedLogin(c unsafe.Pointer, opts *server.Options) string {
	d := deviceFields()
	sent := at[server.ClientOpts](c, layout().opts)
	terms := termsOf(c, opts)
	keyUser := *at[*server.NkeyUser](c, d.keyUser) // of an nkey, a JWT or a callout
	jwtKey, issuedName := *at[string](c, d.publicKey), *at[string](c, d.issuedName)
	var login string
	switch {
	case jwtKey != "" && sent.JWT == opts.DefaultSentinel:
	case jwtKey != "" || issuedName != "":
		return cmp.Or(issuedName, jwtKey)
	case keyUser != nil && keyUser.Nkey == sent.Nkey:
		login = sent.Nkey
	case keyUser != nil: // a callout, which has a key of its own for each client
	case len(opts.Users) > 0, terms.token == "" && terms.user == sent.Username:
		login = sent.Username
	}
	if login == terms.anonymous || login == opts.NoAuthUser {
		return ""
	}
	return login
}

// loginTerms are the settings that a listener can override.
type loginTerms struct{ user, token, anonymous string }

func termsOf(c unsafe.Pointer, opts *server.Options) loginTerms {
	var own loginTerms
	switch {
	case *at[unsafe.Pointer](c, layout().mqtt) != nil:
		own = loginTerms{opts.MQTT.Username, opts.MQTT.Token, opts.MQTT.NoAuthUser}
	case *at[unsafe.Pointer](c, deviceFields().webSocket) != nil:
		own = loginTerms{opts.Websocket.Username, opts.Websocket.Token, opts.Websocket.NoAuthUser}
	}
	return cmp.Or(own, loginTerms{opts.Username, opts.Authorization, opts.NoAuthUser})
}
