package node_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/protocol"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

func TestAnUpgradeSaysWhichRightsItTakes(t *testing.T) {
	t.Parallel()
	previous := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]string{
			"/status":              fmt.Sprintf(`{"max_level": %d}`, protocol.MaxLevel-1),
			"/streaming/channelsz": `{"names": ["own", "pay.out"]}`,
			"/jsz":                 `{"account_details": [{"stream_detail": [{"config": {"metadata": {"stan.channel": "own"}}}]}]}`,
		}[r.URL.Path])
	}))
	defer previous.Close()
	for _, c := range []struct {
		permissions, tables, want string
		needsConsent              bool
	}{
		{permissions: `publish: "orders.>"`},
		{permissions: `publish: {deny: "pay.>"}`, want: `the users ["app"] lose`},
		{permissions: `subscribe: {deny: "secret/#"}`, want: `now also denies ["secret.>" "secret"]`},
		{permissions: `subscribe: {allow: "sensors.>", deny: "#"}`, want: `which the user "app" is allowed`, needsConsent: true},
		{tables: "[stan]\n", want: `[stan.channels."pay.out"]`, needsConsent: true},
		{tables: "[stan.channels.'pay.>']\n"},
	} {
		include := fmt.Sprintf("authorization { users: [{ user: app, password: p, permissions: { %s } }] }", c.permissions)
		n := inprocess.New(t, servers.Cluster{Include: include, Tables: c.tables})
		n.Configure()
		cfg, err := config.Load(n.File, config.Overrides{})
		must(t, err)
		harms := node.UpgradeHarms(previous.Listener.Addr().String(), cfg)
		switch {
		case c.want == "" && len(harms) == 0:
		case c.want == "" || len(harms) != 1 || !strings.Contains(harms[0].String(), c.want) || harms[0].NeedsConsent() != c.needsConsent:
			t.Errorf("%+v: the harms are %v", c, harms)
		}
	}
}
