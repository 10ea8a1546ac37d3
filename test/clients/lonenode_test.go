package clients

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// loneNode has no site's directory, no accounts and no certificate, like a node from a package.
type loneNode struct {
	*site
	mqttAddress string
}

func startLoneNode(t *testing.T, natsConf string) *loneNode {
	n := &loneNode{site: newSite(t), mqttAddress: servers.Address(t)}
	settings := fmt.Sprintf("store = 'data'\nnats.include = 'nats.conf'\nnats.listen = %q\nmonitor.listen = %q\nmqtt.listen = %q\n",
		servers.Address(t), servers.Address(t), n.mqttAddress)
	must(t, os.WriteFile(n.path("holdfast.toml"), []byte(settings), 0o600))
	must(t, os.WriteFile(n.path("nats.conf"), []byte(natsConf), 0o600))
	n.startAt(t, servers.Here(), "node.log", holdfast(), "run", "-c", "holdfast.toml")
	n.run(t, "holdfast health -c holdfast.toml --wait 1m")
	return n
}

// changeUsers runs commands on the node's file, and reloads it. It returns the first password that they print.
func (n *loneNode) changeUsers(t *testing.T, commands string) string {
	t.Helper()
	printed := n.run(t, strings.ReplaceAll(commands+"holdfast reload\n", "\n", " -c holdfast.toml\n"))
	match := regexp.MustCompile(`password: +(\w+)`).FindStringSubmatch(printed)
	if match == nil {
		t.Fatalf("no password in:\n%s", printed)
	}
	return match[1]
}

func (n *loneNode) checkPublish(t *testing.T, arguments string, isAllowed bool) {
	t.Helper()
	host, port, _ := net.SplitHostPort(n.mqttAddress)
	out := n.run(t, fmt.Sprintf("mosquitto_pub -h %s -p %s -V 5 -q 1 -m on %s || echo refused", host, port, arguments))
	if (strings.TrimSpace(out) == "") != isAllowed {
		t.Errorf("%s: got %q, want allowed = %v", arguments, out, isAllowed)
	}
}

func TestDevicesLogInWithoutAccountsAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	t.Parallel()
	accounts := regexp.MustCompile(`(?s)accounts \{.*?(users: \[.*\}\]).*system_account: SYS`)
	n := startLoneNode(t, accounts.ReplaceAllString(recipe(t, devicesPage, "no_auth_user"), "authorization { $1 }"))
	password := n.changeUsers(t, recipe(t, devicesPage, "holdfast user add boiler"))

	n.checkPublish(t, "-t sensors/boiler/heat -u boiler -P "+password, true)
	n.checkPublish(t, "-t sensors/pump/state -u pump -P secret", true)
	n.checkPublish(t, "-t sensors/door", true)
	n.checkPublish(t, "-t sensors/boiler/heat", false)
}

func TestAForgottenPasswordIsReplacedAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	t.Parallel()
	n := startLoneNode(t, "")
	const login = "-t orders/new -u admin -P "
	forgotten := n.changeUsers(t, "holdfast user add admin --admin\n")
	n.checkPublish(t, login+forgotten, true)

	fresh := n.changeUsers(t, recipe(t, "users.md", "user password admin"))
	n.checkPublish(t, login+fresh, true)
	n.checkPublish(t, login+forgotten, false)
}
