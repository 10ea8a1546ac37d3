package natsembed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/config"
	"holdfast/node/mqtt/mqttport"
)

const (
	mosquittoKey = "mqtt.include"

	lockedUser = "(nobody)"
	// lockedHash has the form of bcrypt, and matches no password.
	lockedHash = "$2a$04$locked"
)

// addMosquitto reads the files that mqtt.include names. It follows all that adds users to the options.
func (in *included) addMosquitto(cfg *config.Config, complain complainer) {
	in.findPayloadCeiling(cfg) // a reload may add the file
	parsed := cfg.Mosquitto()
	if parsed == nil {
		return
	}
	switch {
	case in.hasOperator():
		complain(mosquittoKey, "%s does not work in operator mode, where JWTs define all users; remove one of the two", cfg.MQTT.Include)
		return
	case slices.ContainsFunc(in.options.Users, func(u *server.User) bool { return strings.HasPrefix(u.Username, conf.LoginPrefix) }):
		complain(mosquittoKey, "the names that begin with %q are for the users of %s; rename that user in %s",
			conf.LoginPrefix, cfg.MQTT.Include, cfg.NATS.Include)
	}
	internal := configuredInternals(cfg)
	rules, problems := access.Load(parsed, access.Options{
		StrictPatterns: cfg.MQTT.StrictPatterns,
		IsReserved:     func(pattern string) bool { return mqttport.IsReservedPattern(pattern, internal) },
	})
	for _, problem := range problems {
		complain(mosquittoKey, "%v", problem)
	}
	account := in.accountOfMosquitto(cfg, complain)
	if rules == nil || account == "" {
		return
	}
	in.mosquitto = &mqttport.Files{Rules: rules, Account: account, Internal: internal}
	in.raiseMaxPayload()
	if parsed.RestrictsAccess() && !cfg.MQTT.OpenNATS {
		in.closeNATS(cfg, complain)
	}
}

// accountOfMosquitto returns "" after a complaint.
func (in *included) accountOfMosquitto(cfg *config.Config, complain complainer) string {
	var names []string
	for _, a := range in.served() {
		names = append(names, a.name)
	}
	switch {
	case slices.Contains(names, cfg.MQTT.Account):
		return cfg.MQTT.Account
	case len(names) == 1 && cfg.MQTT.Account == "":
		return names[0]
	case len(names) == 0:
		complain(mosquittoKey, "%s needs an account with JetStream; enable it in %s", cfg.MQTT.Include, cfg.NATS.Include)
	default:
		complain("mqtt.account", "mqtt.account must name the account of the devices of %s: one of %s", cfg.MQTT.Include, strings.Join(names, ", "))
	}
	return ""
}

// MissingRoots describes the listeners of mqtt.include that demand certificates, and have no root for them.
func MissingRoots(cfg *config.Config) (texts []string) {
	parsed := cfg.Mosquitto()
	if parsed == nil {
		return nil
	}
	if rules, _ := access.Load(parsed, access.Options{}); rules != nil { // Check reports the problems
		for _, problem := range rules.MissingRoots {
			texts = append(texts, problem.Error())
		}
	}
	return texts
}

// configuredInternals returns the prefixes of the internal subjects that look like ordinary ones.
func configuredInternals(cfg *config.Config) []string {
	prefixes := []string{sitereport.DefaultPrefix + "."}
	if cfg.Fleet != nil && cfg.Fleet.Subject != "" {
		prefixes = append(prefixes, cfg.Fleet.Subject+".")
	}
	if cfg.Stan != nil && cfg.Stan.DiscoverPrefix != "" {
		prefixes = append(prefixes, cfg.Stan.DiscoverPrefix+".")
	}
	return prefixes
}

// IsReservedTopic reports whether the devices of mqtt.include cannot use a valid topic, whatever their ACL says.
func IsReservedTopic(cfg *config.Config, topic string) bool {
	subject, err := natsmap.Subject(topic)
	return err == nil && mqttport.IsInternal(subject, configuredInternals(cfg))
}

// closeNATS keeps the server's ports and the HTTP API from becoming a way around the file. A server admits everybody while it
// has no user, so it gets one as whom nobody can log in.
func (in *included) closeNATS(cfg *config.Config, complain complainer) {
	opts := in.options
	if in.admitsBesideSystemAccount() {
		complain(mosquittoKey, "%s has only the system account, so NATS clients would get round %s without a password; "+
			"add an empty block to it: authorization {}", cfg.NATS.Include, cfg.MQTT.Include)
	}
	if len(opts.Users)+len(opts.Nkeys) == 0 && opts.Username == "" && opts.Authorization == "" {
		in.addLockedUser(lockedUser)
		in.isNATSClosed = true
	}
}

// applyMosquitto needs no reload of the server, so a new password disturbs no NATS client.
func (r *Reload) applyMosquitto() error {
	ls, in := r.server.links, r.next.included
	if in.mosquitto == nil && ls.devices.Files() == nil {
		return nil
	}
	r.locked(func() { ls.deviceUsers.Store(newDeviceUsers(in, ls.DeviceUsers())) })
	return ls.devices.SetFiles(in.mosquitto)
}

// withMosquitto adds the files, which change without the server. Both arguments may be nil.
func withMosquitto(ofServer *InForce, files *mqttport.Files) *InForce {
	if ofServer == nil || files == nil {
		return ofServer
	}
	all := *ofServer
	all.Accounts.Full = digest([]any{all.Accounts.Full, files.Digest})
	all.Warnings = slices.Concat(all.Warnings, listenerAlarms(files))
	all.MQTT = maps.Clone(all.MQTT)
	maps.Copy(all.MQTT, files.Shared)
	all.MQTT["mqtt.account"] = files.Account
	all.Certificates = maps.Clone(all.Certificates)
	note := func(key string, end time.Time) {
		if known, has := all.Certificates[key]; !end.IsZero() && (!has || end.Before(known)) {
			all.Certificates[key] = end
		}
	}
	for _, l := range files.Listeners {
		note("mosquitto.crlfile", l.RevocationsEnd())
		if l.TLSConfig != nil {
			note("mosquitto.certfile", l.TLSConfig.Certificates[0].Leaf.NotAfter)
		}
	}
	return &all
}

// portName leaves out the host where it can, so that a listener keeps its name when its host changes. files may be nil.
func portName(files *mqttport.Files, socket conf.Socket) string {
	if files != nil {
		first := slices.IndexFunc(files.Listeners, func(l *access.Listener) bool { return l.Port == socket.Port })
		if first >= 0 && files.Listeners[first].Socket != socket {
			return MQTTPort + " of " + socket.String()
		}
	}
	return fmt.Sprintf("%s of port %d", MQTTPort, socket.Port)
}

func (e *Entrances) addMosquitto(files *mqttport.Files) {
	if files == nil {
		return
	}
	for _, l := range files.Listeners {
		port := Port{Host: l.Host, Number: l.Port, Interface: l.Interface, IsReloaded: true}
		if l.TLSConfig != nil {
			port.Chain = l.TLSConfig.Certificates[0].Certificate
		}
		e.Ports[portName(files, l.Socket)] = port
	}
}

func (s *Server) mosquittoConnections() (all []Connection) {
	files := s.links.devices.Files()
	for _, c := range s.links.devices.FileConnections() {
		all = append(all, Connection{Port: portName(files, c.Socket), From: c.Host, HasTLS: c.HasTLS, User: c.User})
	}
	return all
}
