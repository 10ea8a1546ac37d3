package natsembed

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/health"
	"holdfast/node/config"
)

// InForce describes nats.include as the server has applied it, at its start or in the last reload.
type InForce struct {
	Accounts AccountsDigest
	// Certificates has the earliest expiry in each block that has certificates, by the block's key.
	Certificates map[string]time.Time
	// Warnings are the problems of the ports, their logins and their certificates. One may be an alarm.
	Warnings []health.Problem
	// MQTT has the settings of the open MQTT ports in which members must agree, by a name for the operator.
	// The value of MQTTLogin is as secret as AccountsDigest.Full.
	MQTT map[string]string
}

// InForce returns the present description, which the caller must not change. It is nil before Attach.
func (s *Server) InForce() *InForce { return withMosquitto(s.inForce.Load(), s.links.devices.Files()) }

// noteInForce keeps the description of the options that the server has just taken from a file, and logs their
// warnings. The caller holds the keeper's lock, so no other reload runs.
func (s *Server) noteInForce(opts *server.Options, in *included, certificates map[string]time.Time) {
	uncovered := uncoveredAddress(opts, s.links.written.givenHosts) // the others keep giving the address of the start
	open := openPorts(opts, s.links.written.plainMQTT)
	warnings := health.Problems(health.Warning, health.OpenPort, open, exposedHTTP(opts, s.links.written.httpAddress))
	warnings = append(warnings, health.Problems(health.Warning, health.CertificateNames, uncovered)...)
	warnings = append(warnings, health.Problems(health.Warning, health.NoCertificate, s.links.written.missingCertificates(opts)...)...)
	warnings = append(warnings, health.Problems(health.Warning, health.ShortAcks, s.links.ways.shortAckWarning(in.shortAckRules))...)
	warnings = append(warnings, s.links.included.lockAlarms(opts)...)
	s.inForce.Store(&InForce{Accounts: in.logins, Certificates: certificates, Warnings: warnings, MQTT: sharedMQTTSettings(opts, in.maxPayload())})
	for _, warning := range warnings {
		s.links.logger.Warn(warning.Text)
	}
}

// AccountsDigest lets members compare their users and accounts. The order and the layout of the file do not count.
type AccountsDigest struct {
	// Names covers the names of the accounts and of their users.
	Names string
	// Full also covers passwords, permissions, limits, imports and exports. Whoever has it can test
	// guesses of the passwords, so only authenticated members may get it.
	Full string
}

// digestAccounts works on the parsed file and not on the server's options, which differ between releases.
func (in *included) digestAccounts(file map[string]any) AccountsDigest {
	var names []any
	for _, a := range in.accounts {
		names = append(names, a.name)
	}
	for _, u := range in.options.Users {
		names = append(names, map[string]any{"user": u.Username})
	}
	for _, u := range in.options.Nkeys {
		names = append(names, map[string]any{"nkey": u.Nkey})
	}
	for _, operator := range in.options.TrustedOperators {
		names = append(names, map[string]any{"operator": operator.Subject})
	}
	full := map[string]any{"names": names, "system": in.options.SystemAccount, "anonymous": in.options.NoAuthUser}
	full["accounts"], full["authorization"] = setting(file, "accounts"), setting(file, "authorization")
	if in.hasMemoryResolver { // another resolver only starts from them
		full["jwts"] = setting(file, "resolver_preload")
	}
	return AccountsDigest{Names: digest(names), Full: digest(full)}
}

// withUsers also covers [[user]] tables. It works on the tables, because releases may derive other permissions.
func (d AccountsDigest) withUsers(users []config.User) AccountsDigest {
	names, full := []any{d.Names}, []any{d.Full}
	for _, u := range users {
		rights := []any{u.Admin}
		if u.SharedInbox { // otherwise the digest is that of earlier releases
			rights = append(rights, "shared_inbox")
		}
		if u.PasswordVersion > 1 {
			rights = append(rights, map[string]any{"version": u.PasswordVersion, "previous": u.PreviousPasswordHash})
		}
		for key, list := range map[string][]string{"publish": u.Publish, "subscribe": u.Subscribe, "consume": u.Consume,
			"read": u.Read, "read_buckets": u.ReadBuckets, "write_buckets": u.WriteBuckets} {
			for _, value := range list {
				rights = append(rights, map[string]any{key: value})
			}
		}
		names = append(names, u.Name)
		full = append(full, map[string]any{"name": u.Name, "login": u.PasswordHash + u.NKey, "account": u.Account, "rights": rights})
	}
	return AccountsDigest{Names: digest(names), Full: digest(full)}
}

// withSites also covers [[site]] tables.
func (d AccountsDigest) withSites(sites []config.Site) AccountsDigest {
	names, full := []any{d.Names}, []any{d.Full}
	for _, s := range sites {
		var copies []any
		for _, c := range s.Collect {
			copies = append(copies, map[string]any{"collect": c.Stream})
		}
		for _, r := range s.Receives {
			copies = append(copies, map[string]any{"stream": r.Stream, "bucket": r.Bucket, "object_store": r.ObjectStore})
		}
		names = append(names, map[string]any{"site": s.Name})
		full = append(full, map[string]any{"site": s.Name, "login": s.PasswordHash, "account": s.Account, "copies": copies})
	}
	return AccountsDigest{Names: digest(names), Full: digest(full)}
}

func digest(value any) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(canonical(value)))) }

// canonical prints a value of the configuration, with its blocks and lists sorted.
func canonical(value any) string {
	var parts []string
	switch v := value.(type) {
	case map[string]any:
		for key, item := range v {
			parts = append(parts, strconv.Quote(key)+":"+canonical(item))
		}
	case []any:
		for _, item := range v {
			parts = append(parts, canonical(item))
		}
	case string:
		return strconv.Quote(v)
	default:
		return strconv.Quote(fmt.Sprint(v))
	}
	slices.Sort(parts)
	return "{" + strings.Join(parts, ",") + "}"
}

func certificateEnds(opts *server.Options) map[string]time.Time {
	ends := map[string]time.Time{}
	add := func(key string, config *tls.Config) {
		if config == nil {
			return
		}
		for _, chain := range config.Certificates {
			for _, der := range chain.Certificate {
				c, err := x509.ParseCertificate(der)
				if end, known := ends[key]; err == nil && (!known || c.NotAfter.Before(end)) {
					ends[key] = c.NotAfter
				}
			}
		}
	}
	add("tls", opts.TLSConfig)
	add("leafnodes.tls", opts.LeafNode.TLSConfig)
	add("gateway.tls", opts.Gateway.TLSConfig)
	add("websocket.tls", opts.Websocket.TLSConfig)
	add("mqtt.tls", opts.MQTT.TLSConfig)
	for _, remote := range opts.LeafNode.Remotes {
		add("leafnodes.remotes.tls", remote.TLSConfig)
	}
	for _, remote := range opts.Gateway.Gateways {
		add("gateway.tls", remote.TLSConfig)
	}
	return ends
}
