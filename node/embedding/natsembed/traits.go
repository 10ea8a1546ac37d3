package natsembed

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mosquitto/access"
	"holdfast/node/config"
)

// Traits are the facts in nats.include and mqtt.include that decide which breaks of an upgrade concern a site.
type Traits struct {
	HasExternalUsers bool // JWTs or a callout give users their permissions
	ServesMQTT       bool
	HasLeafLinks     bool     // in nats.include
	WillScopeAcks    bool     // its acks will name the domain, although no setting asks for that
	NarrowedUsers    []string // see access.Rules.NarrowedUsers
}

// TraitsOf leaves out the facts of a file with errors, which Check reports.
func TraitsOf(cfg *config.Config) (t Traits) {
	if parsed := cfg.Mosquitto(); parsed != nil {
		if rules, _ := access.Load(parsed, access.Options{StrictPatterns: cfg.MQTT.StrictPatterns}); rules != nil {
			t.NarrowedUsers = rules.NarrowedUsers()
		}
	}
	in, _, err := parseFor(cfg, false)
	if err != nil {
		return t
	}
	t.HasExternalUsers = in.hasOperator() || in.options.AuthCallout != nil
	t.ServesMQTT = cfg.MQTT.Listen != "" || cfg.MQTT.Include != "" || in.options.MQTT.Port != 0
	t.HasLeafLinks = in.hasLeafLinks()
	_, choosesForm := in.options.FeatureFlags[server.FeatureFlagJsAckFormatV2]
	hasSiteLinks := cfg.Hub != nil || cfg.IsHub() // they bring a domain
	t.WillScopeAcks = hasSiteLinks && !choosesForm || newTopology(in, "", false).mayScopeReplies
	return t
}
