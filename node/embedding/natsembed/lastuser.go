package natsembed

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/forecast"
	"holdfast/internal/health"
	"holdfast/internal/mosquitto/access"
	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/mqtt/mqttport"
)

// The rule: a node that has had users opens no port to the network, until its operator consents. The server admits everybody
// while it has no user. So a reload refuses such files (package impact), and a start admits nobody.
// The listeners of mosquitto.conf have their own users, so the rule holds for each of them by itself.

// standInUser stands in for the users that are gone. Nobody can log in with it.
const standInUser = "(no user left)"

// Guard says what keeps strangers away from the server of a configuration.
type Guard struct {
	// HasUsers is true if clients on the network need a login that the operator has defined.
	HasUsers bool `json:",omitempty"`
	// LacksUsers is true if the server admits everybody, although no setting asks for that.
	LacksUsers bool `json:",omitempty"`
	// IsOpenOnPurpose is true if the server admits everybody, and mqtt.open_nats asks for that.
	IsOpenOnPurpose bool `json:",omitempty"`
	// Ports names the ports beyond loopback that have no other protection than the server's users.
	Ports []string `json:",omitempty"`
	// Listeners are those of mosquitto.conf.
	Listeners forecast.Listeners `json:",omitempty"`
}

// guard follows all that adds users and ports to the options.
func (in *included) guard(cfg *config.Config) Guard {
	opts := in.options
	isOpen := !hasLogins(opts) || in.admitsBesideSystemAccount()
	g := Guard{Listeners: describeListeners(in.mosquitto)}
	var hasOwnUsers bool
	host, number, _ := splitAddress(cfg.NATS.Listen) // config.Load has checked it
	for _, port := range networkPorts(opts, host, number, in.plainMQTT) {
		hasOwnUsers = hasOwnUsers || port.ownUsers
		if !port.ownUsers {
			g.Ports = append(g.Ports, port.name)
		}
	}
	if in.httpAddress != "" && !transport.Loopback(in.httpAddress) {
		g.Ports = append(g.Ports, in.httpAddress+" (HTTP)")
	}
	switch {
	case isOpen && in.mosquitto != nil && cfg.MQTT.OpenNATS:
		g.IsOpenOnPurpose = true
	case isOpen:
		g.LacksUsers = true
		g.HasUsers = hasOwnUsers && len(g.Ports) == 0
	case in.isNATSClosed:
		g.HasUsers = areGuarded(in.mosquitto.Listeners)
	default:
		g.HasUsers = !in.hasUnrestrictedGuest()
	}
	return g
}

// hasUnrestrictedGuest reports whether no_auth_user has all rights, and no other account than the system's has users.
func (in *included) hasUnrestrictedGuest() bool {
	users := in.options.Users
	at := slices.IndexFunc(users, func(u *server.User) bool { return u.Username == in.options.NoAuthUser })
	if at < 0 {
		return in.options.NoAuthUser != ""
	}
	isApart := func(u *server.User) bool {
		return u.Account != nil && u.Account != users[at].Account && u.Account.Name != in.systemAccount()
	}
	return users[at].Permissions == nil && !slices.ContainsFunc(users, isApart)
}

// areGuarded reports whether a listener of Mosquitto demands a login, and no other gives all topics to strangers.
func areGuarded(listeners []*access.Listener) bool {
	return slices.ContainsFunc(listeners, demandsLogin) && !slices.ContainsFunc(listeners, isOpenToNetwork)
}

func demandsLogin(l *access.Listener) bool {
	return l.TLS.RequiresCertificate || (l.PasswordFile.IsSet() && !l.AllowsAnonymous)
}

func isOpenToNetwork(l *access.Listener) bool {
	return l.AllowsAnonymous && !l.ACLFile.IsSet() && !l.TLS.RequiresCertificate && !transport.Loopback(l.Address())
}

// hasUsers also counts a listener with guests, if an ACL tells them from its users.
func hasUsers(l *access.Listener) bool {
	return demandsLogin(l) || (l.PasswordFile.IsSet() && l.ACLFile.IsSet())
}

// isUnprotected reports whether anybody on the network gets the rights of any user. Without passwords, an ACL believes each name.
func isUnprotected(l *access.Listener) bool {
	return l.AllowsAnonymous && !hasUsers(l) && !transport.Loopback(l.Address())
}

// describeListeners takes files that may be nil. A port is open if one of its listeners is.
func describeListeners(files *mqttport.Files) forecast.Listeners {
	if files == nil {
		return nil
	}
	ports := forecast.Listeners{}
	for _, l := range files.Listeners {
		if _, isKnown := ports[l.Port]; isUnprotected(l) || (hasUsers(l) && !isKnown) {
			ports[l.Port] = hasUsers(l)
		}
	}
	return ports
}

// lockListeners is for a start. The first reload that succeeds replaces the files, and so ends the lock.
func (in *included) lockListeners(had forecast.Listeners, logger *slog.Logger) {
	ports := had.OpenedBy(describeListeners(in.mosquitto))
	if ports == nil {
		return
	}
	for _, l := range in.mosquitto.Listeners {
		if isUnprotected(l) && slices.Contains(ports, l.Port) {
			l.AllowsAnonymous = false
		}
	}
	in.mosquitto.LockedPorts = ports
	for _, alarm := range listenerAlarms(in.mosquitto) {
		logger.Warn(alarm.Text)
	}
}

func listenerAlarms(files *mqttport.Files) (alarms []health.Problem) {
	const text = "the users of mqtt.include are gone at port %d, so it refuses anonymous clients; restore password_file and " +
		"`allow_anonymous false` and reload, or run `holdfast reload --allow-loss` to admit everybody"
	for _, port := range files.LockedPorts {
		alarms = append(alarms, health.Problems(health.Alarm, health.NoUsers, fmt.Sprintf(text, port))...)
	}
	return alarms
}

// admitsBesideSystemAccount reports whether the server admits clients without a login, because it has only the system account.
func (in *included) admitsBesideSystemAccount() bool {
	hasOnlySystemAccount := len(in.accounts) == 1 && in.accounts[0].name == in.systemAccount()
	return hasOnlySystemAccount && !in.hasAuthorization && in.options.NoAuthUser == "" && !in.hasOperator()
}

// lockIfOpen is for the start of a node that has had users.
func (in *included) lockIfOpen(cfg *config.Config) {
	g := in.guard(cfg)
	if !g.LacksUsers || len(g.Ports) == 0 {
		return
	}
	in.lock(standInUser)
	in.lockedPorts = g.Ports
}

// lock makes an open server demand a login. Any login that its files have still works, such as one of the system account.
func (in *included) lock(lockedName string) {
	if in.admitsBesideSystemAccount() { // the server counts its accounts to tell
		in.options.Accounts = append(in.options.Accounts, server.NewAccount("HOLDFAST-LOCKED"))
	}
	in.addLockedUser(lockedName)
}

// addLockedUser makes the server demand a login, and adds none that works.
func (in *included) addLockedUser(name string) {
	if opts := in.options; allowsUserList(opts) {
		opts.Users = append(opts.Users, &server.User{Username: name, Password: lockedHash})
	} else {
		opts.Username, opts.Password = name, lockedHash
	}
	in.files = in.files.with(name, lockedHash)
}

// allowsUserList is false if the WebSocket or MQTT port has its own user or token. The server refuses a list beside those.
func allowsUserList(opts *server.Options) bool {
	return cmp.Or(opts.Websocket.Username, opts.Websocket.Token, opts.MQTT.Username, opts.MQTT.Token) == ""
}

// lockAlarms takes the options in force. The first reload that succeeds ends the lock of the start.
func (in *included) lockAlarms(opts *server.Options) []health.Problem {
	isStandIn := func(u *server.User) bool { return u.Username == standInUser }
	if opts.Username != standInUser && !slices.ContainsFunc(opts.Users, isStandIn) {
		return nil
	}
	const text = "this node has had users, and its files have none now, so it admits nobody at %s; " +
		"%s, or run `holdfast reload --allow-loss` to admit everybody"
	remedy := "add a user and reload"
	if !allowsUserList(opts) {
		remedy = "add `authorization { user: NAME, password: PASSWORD }` to nats.include and reload"
	}
	return health.Problems(health.Alarm, health.NoUsers, fmt.Sprintf(text, strings.Join(in.lockedPorts, " and "), remedy))
}
