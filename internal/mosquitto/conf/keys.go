package conf

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// unusedKeys concern Mosquitto's process, its log, its database or its buffers.
var unusedKeys = strings.Fields(`
	allow_duplicate_messages auth_plugin_deny_special_chars autosave_interval autosave_on_changes connection_messages dhparamfile
	log_dest log_facility log_timestamp log_timestamp_format log_type max_inflight_bytes max_queued_bytes
	max_topic_alias max_topic_alias_broker memory_limit packet_buffer_size pid_file retain_expiry_interval retry_interval
	set_tcp_nodelay store_clean_interval user websockets_headers_size websockets_log_level`)

// bridgeKeys belong to a block `connection`, and so do all keys that begin with bridge_.
var bridgeKeys = strings.Fields(`
	address addresses cleansession clientid idle_timeout keepalive_interval local_cleansession local_clientid local_password
	local_username notification_topic notifications notifications_local_only password remote_clientid remote_password
	remote_username restart_timeout round_robin start_type threshold topic try_private username`)

// These give a block some keys of a bridge's table. Mosquitto refuses unknown keys, so they have the form of comments.
const (
	RateKey        = "#holdfast_max_messages_per_s"
	ResubscribeKey = "#holdfast_resubscribe"
	ResendKey      = "#holdfast_resend_retained"
)

var commentKeys = []string{RateKey, ResubscribeKey, ResendKey}

var bridgeFileKeys = []string{"bridge_cafile", "bridge_capath", "bridge_certfile", "bridge_keyfile"}

// refusedKeys are accepted only with a value that turns their function off.
var refusedKeys = map[string]struct{ off, remedy string }{
	"disable_client_cert_date_checks": {"false", "renew the certificates that have expired"},
	"enable_control_api":              {"false", "use `holdfast status`"},
	"enable_proxy_protocol":           {"", "let the proxy pass plain TCP"},
	"global_max_clients":              {"-1", "use global_max_connections"},
	"mount_point":                     {"", "keep the clients apart with an ACL"},
	"proxy_protocol_v2_require_tls":   {"false", "let the proxy pass plain TCP"},
	"psk_file":                        {"", "give the devices passwords or certificates"},
	"psk_hint":                        {"", "give the devices passwords or certificates"},
	"tls_engine":                      {"", "put the key into a PEM file"},
	"tls_engine_kpass_sha1":           {"", "put the key into a PEM file"},
	"tls_keyform":                     {"pem", "put the key into a PEM file"},
	"upgrade_outgoing_qos":            {"false", "publish with the QoS that the subscribers need"},
}

func (p *parser) take(l Line) {
	refusal, isRefused := refusedKeys[l.Key]
	switch {
	case slices.Contains(unusedKeys, l.Key):
		p.ignore(l)
	case strings.HasPrefix(l.Key, "bridge_"), slices.Contains(bridgeKeys, l.Key), slices.Contains(commentKeys, l.Key):
		p.takeBridgeKey(l)
	case l.Value == "":
		p.refuse(l, "the line needs a key and a value, with a space between them")
	case isRefused && l.Word() == refusal.off:
	case isRefused:
		p.refuse(l, "Holdfast does not support %s; remove the line, and %s", l.Key, refusal.remedy)
	default:
		isKnown := p.takeGeneralKey(l) || p.takeLimit(l) || p.takeListenerKey(l) || p.takeTLSKey(l) || p.takeSecurityKey(l) || p.takePluginKey(l)
		if !isKnown {
			key, _, hasEquals := strings.Cut(l.Key, "=") // a password may follow
			if hasEquals {
				key += "="
			}
			p.refuse(l, "the key %.40q is unknown; correct or remove it", key)
		}
	}
}

func (p *parser) takeBridgeKey(l Line) {
	if p.bridge == 0 {
		p.refuse(l, "%s belongs to a bridge; move it below a line `connection` of its file", l.Key)
		return
	}
	if slices.Contains(bridgeFileKeys, l.Key) && l.Value != "" {
		l = p.located(l)
	}
	bridge := &p.config.Bridges[p.bridge-1]
	bridge.Lines = append(bridge.Lines, l)
}

func (p *parser) takeGeneralKey(l Line) (isKnown bool) {
	switch l.Key {
	case "include_dir":
		p.includeDirectory(l)
	case "connection":
		p.config.Bridges = append(p.config.Bridges, Bridge{Name: l.Word(), Start: l})
		p.bridge = len(p.config.Bridges)
	case "persistence", "retained_persistence":
		p.persistence, p.persists = l, p.boolean(l)
	case "queue_qos0_messages":
		p.config.QueuesQoS0 = p.boolean(l)
		if p.config.QueuesQoS0 {
			p.differ(l, "with queue_qos0_messages, QoS 0 waits for the disk on its way to a persistent session")
		}
	case "persistence_location":
		p.databaseDirectory = l.Value
	case "persistence_file":
		p.databaseName = l.Value
	case "persistent_client_expiration":
		p.config.SessionExpiry = p.duration(l)
	default:
		return false
	}
	return true
}

func (p *parser) duration(l Line) time.Duration {
	const day = 24 * 3600
	word := l.Word()
	unitSeconds := map[byte]uint64{'s': 1, 'h': 3600, 'd': day, 'w': 7 * day, 'm': 30 * day, 'y': 365 * day}[word[len(word)-1]]
	count, err := strconv.ParseUint(word[:len(word)-1], 10, 32)
	if err != nil || unitSeconds == 0 {
		p.refuse(l, "%s needs a number with h, d, w, m (months) or y, such as 14d", l.Key)
	}
	return time.Duration(min(count*unitSeconds, math.MaxUint32)) * time.Second
}

func (p *parser) takeLimit(l Line) (isKnown bool) {
	switch limits := &p.config.Limits; l.Key {
	case "max_packet_size":
		limits.PacketBytes = p.number(l, 0, math.MaxInt32)
	case "message_size_limit":
		limits.PayloadBytes = p.number(l, 0, math.MaxInt32)
	case "max_queued_messages":
		p.raiseQueueLimit(l)
	case "global_max_connections":
		limits.Connections = max(p.number(l, -1, math.MaxInt32), 0)
	case "max_inflight_messages":
		limits.InFlight = p.number(l, 0, math.MaxUint16)
		p.hasWindow = true
	case "max_keepalive":
		limits.KeepAliveSeconds = p.number(l, 0, math.MaxUint16) % math.MaxUint16 // the highest value was the default
	case "clientid_prefixes":
		limits.ClientIDPrefix = l.Value
	case "retain_available":
		limits.RefusesRetained = !p.boolean(l)
	case "sys_interval":
		limits.SystemSeconds = p.number(l, 0, math.MaxUint16)
	default:
		return false
	}
	return true
}

// raiseQueueLimit never lowers it. That would only make Holdfast drop messages for which it has space.
func (p *parser) raiseQueueLimit(l Line) {
	const lowestDefault = 100_000
	switch count := p.number(l, -1, math.MaxInt32); {
	case count <= 0:
		p.config.QueuedMessages = math.MaxInt32
	case count > lowestDefault:
		p.config.QueuedMessages = count
	default:
		p.ignore(l)
	}
}

func (p *parser) takeListenerKey(l Line) (isKnown bool) {
	switch d := p.listener; l.Key {
	case "listener":
		p.beginListener(l)
	case "port":
		p.first.Start, p.first.Port = l, p.number(l, 1, math.MaxUint16)
	case "bind_address":
		p.first.Start, p.first.Host = l, l.Word()
	case "bind_interface":
		d.Interface = l.Word()
		if strings.Contains(d.Interface, ":") { // Linux allows no colon in the name of an interface
			p.refuse(l, "%s is the label of an address, and Holdfast binds only to interfaces; "+
				"remove the line, and name that address, as in `listener 1883 ADDRESS`", d.Interface)
		}
	case "socket_domain":
		d.Network = "tcp" + strings.TrimPrefix(p.choice(l, "ipv4", "ipv6"), "ipv")
	case "protocol":
		d.IsWebSocket = p.choice(l, "mqtt", "websockets", httpAPI) == "websockets"
		d.protocol = l
	case "http_dir":
		d.httpDirectory = l
	case "websockets_origin":
		d.Origins = append(d.Origins, l.Word())
	case "accept_protocol_versions":
		d.Versions = nil
		for version := range strings.SplitSeq(l.Value, ",") {
			l.Value = strings.Trim(version, blanks)
			d.Versions = append(d.Versions, p.number(l, 3, 5))
		}
	case "max_connections":
		d.MaxConnections = max(p.number(l, -1, math.MaxInt32), 0)
	case "max_qos", "maximum_qos":
		d.MaxQoS = p.number(l, 0, 2)
	case "use_username_as_clientid":
		d.UserIsClientID = p.boolean(l)
	default:
		return false
	}
	return true
}

func (p *parser) choice(l Line, choices ...string) string {
	if !slices.Contains(choices, l.Word()) {
		p.refuse(l, "%s must be %s", l.Key, strings.Join(choices, " or "))
	}
	return l.Word()
}

func (p *parser) takeTLSKey(l Line) (isKnown bool) {
	switch t := &p.listener.TLS; l.Key {
	case "certfile":
		p.setFile(&t.Certificate, l)
	case "keyfile":
		p.setFile(&t.Key, l)
	case "cafile":
		p.setFile(&t.CAFile, l)
	case "capath":
		p.setFile(&t.CAPath, l)
	case "crlfile":
		p.setFile(&t.CRLFile, l)
	case "tls_version":
		p.choice(l, "tlsv1.3", "tlsv1.2", "tlsv1.1", "tlsv1")
		t.Version = l
	case "ciphers":
		t.Ciphers = l
	case "ciphers_tls1.3":
		isMissing := func(suite string) bool { return !slices.Contains(strings.Split(l.Value, ":"), suite) }
		if slices.ContainsFunc([]string{"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"}, isMissing) {
			p.refuse(l, "Holdfast always offers the three usual ciphers of TLS 1.3; remove the line")
		}
	case "require_certificate":
		t.RequiresCertificate = p.boolean(l)
	case "use_identity_as_username":
		t.IdentityIsUser = p.boolean(l)
	case "use_subject_as_username":
		t.SubjectIsUser = p.boolean(l)
	default:
		return false
	}
	return true
}

func (p *parser) takeSecurityKey(l Line) (isKnown bool) {
	switch l.Key {
	case "per_listener_settings":
		isPerListener := p.boolean(l)
		if p.hasSecurity && isPerListener != p.isPerListener {
			p.refuse(l, "per_listener_settings must come before all keys for logins and rights; move it to the top")
		}
		p.isPerListener = isPerListener
	case "password_file":
		p.setFile(&p.security().PasswordFile, l)
	case "acl_file":
		p.setFile(&p.security().ACLFile, l)
	case "allow_anonymous":
		p.security().anonymous = new(p.boolean(l))
	case "listener_allow_anonymous":
		p.listener.security.anonymous = new(p.boolean(l))
	case "allow_zero_length_clientid":
		p.security().RefusesEmptyID = !p.boolean(l)
	case "auto_id_prefix":
		p.security().AutoIDPrefix = l.Value
	case "listener_auto_id_prefix":
		p.listener.security.AutoIDPrefix = l.Value
	case "check_retain_source":
		p.checksRetainSource = Line{}
		if p.boolean(l) {
			p.checksRetainSource = l
		}
	default:
		return false
	}
	return true
}
