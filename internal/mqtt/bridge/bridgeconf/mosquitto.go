package bridgeconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"math"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mosquitto/openssl"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/bridge/bridgedial"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

// unusedKeys have no meaning: a bridge is always connected, redials by itself, and keeps its backlog under its name.
var unusedKeys = strings.Fields(`
	bridge_attempt_unsubscribe bridge_fatal_sub_errors bridge_max_topic_alias bridge_receive_maximum bridge_reload_type
	bridge_tcp_keepalive bridge_tcp_user_timeout idle_timeout local_cleansession local_clientid local_password restart_timeout
	threshold`)

// refusedKeys are accepted only with the values that turn their function off.
var refusedKeys = map[string]struct{ off, remedy string }{
	"bridge_bind_address":   {"", "add a route to the far broker"},
	"bridge_ciphers":        {"", "let Go choose among its safe ones"},
	"bridge_ciphers_tls1.3": {"", "let Go choose among its safe ones"},
	"bridge_identity":       {"", "use a password or a client certificate"},
	"bridge_psk":            {"", "use a password or a client certificate"},
	"bridge_require_ocsp":   {"false 0", "trust only the far broker's own authority"},
	"start_type":            {"automatic", "let the bridge stay connected"},
}

// olderKeys have a present name.
var olderKeys = map[string]string{
	"addresses": "address", "clientid": "remote_clientid", "username": "remote_username", "password": "remote_password",
}

// block has the lines of a bridge that are not applied yet, by key.
type block struct {
	*Bridge
	lines map[string]conf.Line
}

func placeOf(l conf.Line) Place { return Place{Key: l.Key, File: l.File, Line: l.Number} }

// FromMosquitto returns the bridges of a file, with Mosquitto's defaults.
func FromMosquitto(c *conf.Config, read Reader) (all []*Bridge) {
	for _, written := range c.Bridges {
		b := block{&Bridge{Settings: bridge.Defaults(written.Name), Start: placeOf(written.Start)}, map[string]conf.Line{}}
		b.IsBlock = true
		b.queuesQoS0 = c.QueuesQoS0
		b.cleanLine = cleanLineOf(written)
		for _, l := range written.Lines {
			b.add(l)
		}
		b.Resubscribes = choose(b, conf.ResubscribeKey, "true", switches)
		b.ResendsRetained = choose(b, conf.ResendKey, "true", switches)
		b.takeLogin()
		b.warnOfBacklog()
		b.takeNotifications()
		b.takeTLS(read)
		hasACL := slices.ContainsFunc(c.Listeners, func(l conf.Listener) bool { return l.ACLFile.IsSet() })
		if l := b.take("local_username"); l.IsSet() && hasACL {
			b.remark(Error, placeOf(l), "no ACL applies to a bridge; remove local_username, and let the topic lines name only what may cross")
		}
		b.judgeRest()
		b.finish()
		all = append(all, b.Bridge)
	}
	return all
}

func (b block) add(l conf.Line) {
	b.inputs = append(b.inputs, l.Key, l.Value)
	switch present, isOlder := olderKeys[l.Key]; {
	case l.Value == "":
		b.remark(Error, placeOf(l), "a key needs a value, with a space before it")
	case l.Key == "topic":
		b.parseTopic(placeOf(l), l.Value, topicLine{direction: "out"})
	case isOlder:
		b.lines[present] = l
	default:
		b.lines[l.Key] = l
	}
}

func (b block) take(key string) conf.Line {
	l := b.lines[key]
	delete(b.lines, key)
	return l
}

// choose returns the meaning of a key's value, or that of usual if the key is not set.
func choose[T any](b block, key, usual string, meanings map[string]T) T {
	l := b.take(key)
	meaning, isKnown := meanings[l.Word()]
	if l.IsSet() && !isKnown {
		b.remark(Error, placeOf(l), "%s must be one of %s", key, strings.Join(slices.Sorted(maps.Keys(meanings)), ", "))
	}
	if !isKnown {
		return meanings[usual]
	}
	return meaning
}

var switches = map[string]bool{"true": true, "1": true, "false": false, "0": false}

func (b block) number(key string, usual, most uint64) uint64 {
	l := b.take(key)
	if !l.IsSet() {
		return usual
	}
	number, err := strconv.ParseUint(l.Word(), 10, 64)
	if err != nil || number > most {
		b.remark(Error, placeOf(l), "%s needs a number from 0 to %d", key, most)
	}
	return number
}

func (b block) takeLogin() {
	const leastKeepAlive = 5
	addresses := b.take("address")
	for _, address := range splitWords(addresses.Value) {
		if host, port, _ := strings.CutLast(address, ":"); strings.Contains(host, ":") { // Mosquitto writes IPv6 without brackets
			address = net.JoinHostPort(strings.Trim(host, "[]"), port)
		}
		b.addAddress(placeOf(addresses), address, "1883")
	}
	b.FailsBack = !choose(b, "round_robin", "false", switches)
	if host, err := os.Hostname(); err == nil {
		b.FirstID = host + "." + b.Name
	}
	b.RemoteID = b.take("remote_clientid").Value
	b.User = b.take("remote_username").Value
	b.Password = b.take("remote_password").Value
	versions := map[string]packet.Version{"mqttv31": packet.V31, "mqttv311": packet.V311, "mqttv50": packet.V5}
	b.Version = choose(b, "bridge_protocol_version", "mqttv311", versions)
	b.TryPrivate = choose(b, "try_private", "true", switches)
	b.NoRetain = !choose(b, "bridge_outgoing_retain", "true", switches)
	b.KeepAlive = time.Duration(max(b.number("keepalive_interval", 60, math.MaxUint16), leastKeepAlive)) * time.Second
	b.PacketBytes = int(b.number("bridge_max_packet_size", 0, math.MaxUint32))
	b.PerSecond = int(b.number(conf.RateKey, 0, math.MaxInt32))
	b.SessionSeconds = uint32(b.number("bridge_session_expiry_interval", math.MaxUint32, math.MaxUint32))
	clean := placeOf(b.lines["cleansession"])
	b.CleanSession = choose(b, "cleansession", "false", switches)
	if b.CleanSession && len(b.In) > 0 {
		b.remark(Warning, clean, "with cleansession, the far side keeps nothing for this site while the line is down")
	}
}

// cleanLineOf returns the line for which Mosquitto would keep no backlog, or the zero Line.
func cleanLineOf(written conf.Bridge) conf.Line {
	last := map[string]conf.Line{}
	for _, l := range written.Lines {
		last[l.Key] = l
	}
	deciding, isSet := last["local_cleansession"]
	if !isSet {
		deciding = last["cleansession"]
	}
	if !switches[deciding.Word()] {
		return conf.Line{}
	}
	return deciding
}

func (b block) warnOfBacklog() {
	isKept := func(r mqttlog.Route) bool { return r.QoS > 0 || b.queuesQoS0 }
	first := slices.IndexFunc(b.Out, isKept)
	if first < 0 || !b.cleanLine.IsSet() {
		return
	}
	remedy := "do not retain them, and give their topic QoS 0"
	if b.queuesQoS0 {
		remedy += " and remove queue_qos0_messages"
	}
	b.remark(Warning, placeOf(b.cleanLine), "despite %s, the messages of %q wait during an outage, and cross after it; "+
		"if old commands must not cross, %s, or publish them with a message expiry of MQTT 5; if they may, write `local_cleansession false`",
		b.cleanLine.Key, bridge.Filter(b.Out[first]), remedy)
}

func (b block) takeNotifications() {
	b.NotifiesHere = choose(b, "notifications", "true", switches)
	isLocalOnly := choose(b, "notifications_local_only", "false", switches)
	b.NotifiesThere = b.NotifiesHere && !isLocalOnly
	topic := b.take("notification_topic")
	b.NotificationTopic = topic.Value
	if b.NotifiesThere {
		b.StateTopic = topic.Value
	}
	if b.NotifiesHere && topic.IsSet() && bridge.NotificationSubject(topic.Value, nil) == "" {
		b.remark(Warning, placeOf(topic), "its state is not published here, because that topic is invalid or reserved; choose another one")
	}
}

func (b block) takeTLS(read Reader) {
	fileOf := func(l conf.Line) file { return file{placeOf(l), strings.Join(l.Paths, ""), read} }
	caFile, caPath := b.take("bridge_cafile"), b.take("bridge_capath")
	cert, key := b.take("bridge_certfile"), b.take("bridge_keyfile")
	usesSystem, isInsecure := choose(b, "bridge_tls_use_os_certs", "false", switches), choose(b, "bridge_insecure", "false", switches)
	versions := map[string]uint16{"tlsv1.1": tls.VersionTLS12, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	config := &tls.Config{
		MinVersion: choose(b, "bridge_tls_version", "tlsv1.2", versions), NextProtos: strings.Fields(b.take("bridge_alpn").Word()),
		RootCAs: x509.NewCertPool(),
	}
	if !caFile.IsSet() && !caPath.IsSet() && !usesSystem {
		if cert.IsSet() {
			b.remark(Error, placeOf(cert), "a client certificate needs TLS; add bridge_cafile")
		}
		return
	}
	b.TLS = config
	if usesSystem {
		system, _ := x509.SystemCertPool() // the handshake reports their lack
		config.RootCAs = cmp.Or(system, config.RootCAs)
	}
	b.BlockRule = &bridgedial.BlockRule{Trust: openssl.NewTrust(config.RootCAs), IgnoresHost: isInsecure}
	for _, l := range [...]conf.Line{caFile, caPath} {
		for _, path := range l.Paths {
			for _, authority := range b.trust(placeOf(l), path, read) {
				b.BlockRule.Trust.Add(authority)
			}
		}
	}
	b.identify(fileOf(cert), fileOf(key))
	if isInsecure {
		b.remark(Warning, b.Start, "with bridge_insecure, any certificate of a trusted authority can pose as the far broker")
	}
}

func (b block) judgeRest() {
	var unused []string
	for _, key := range slices.Sorted(maps.Keys(b.lines)) {
		l := b.lines[key]
		switch refusal, isRefused := refusedKeys[key]; {
		case slices.Contains(unusedKeys, key):
			unused = append(unused, key)
		case !isRefused:
			b.remark(Error, placeOf(l), "unknown key %s", key)
		case !slices.Contains(strings.Fields(refusal.off), l.Word()):
			b.remark(Error, placeOf(l), "Holdfast does not support this %s; remove the line, and %s", key, refusal.remedy)
		}
	}
	if len(unused) > 0 {
		b.remark(Note, b.Start, "these keys have no effect: %s", strings.Join(unused, ", "))
	}
}
