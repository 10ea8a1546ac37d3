package cli

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/host/unit"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// onModelMachines runs commands for machines that are the directories below root. Their ssh and scp use no network.
func onModelMachines(t *testing.T, root, script string) {
	t.Helper()
	const models = `
ssh() { local host=${1#root@}; shift; set -- "${@/#\//$PWD/$host/}"; "$@"; }
scp() { local to=${!#}; to=${to#root@}; cp "${@:1:$#-1}" "${to/:/}"; }
`
	cmd := exec.Command("bash", "-c", models+script+"\ntrue")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func recipeWith(page, language, words string) string {
	for _, block := range recipes(page, language) {
		if strings.Contains(block, words) {
			return block
		}
	}
	panic(page + " has no recipe with " + words)
}

func TestOneNodeGrowsToThreeByHandAsTheManualSays(t *testing.T) {
	root := t.TempDir()
	var hosts, replacements []string
	for i := range 3 {
		host, _, _ := net.SplitHostPort(sure(servers.FreeAddress()))
		hosts, replacements = append(hosts, host), append(replacements, fmt.Sprint("10.0.0.", i+1), host)
		equal(t, "making a machine", os.MkdirAll(filepath.Join(root, host, "etc/holdfast"), 0o700), nil)
	}
	local := strings.NewReplacer(replacements...)
	path := func(member int, name string) string { return filepath.Join(root, hosts[member], "etc/holdfast", name) }
	// The machines of this test share their loopback interface and their disk.
	own := func(member int, text string) string {
		text = strings.Replace(text, `"`+unit.StateDirectory, `"../..`+unit.StateDirectory, 1)
		text = strings.ReplaceAll(text, hosts[0]+":", hosts[member]+":")
		return strings.NewReplacer("127.0.0.1:", hosts[member]+":", "#listen", "listen").Replace(text)
	}
	const users = "authorization { user: app, password: secret }\n"
	writeFile(t, path(0, "holdfast.toml"), own(0, contentOf("../packaging/holdfast.toml"))+"[[stream]]\nname = 'KEPT'\nsubjects = ['kept']\n")
	writeFile(t, path(0, "nats.conf"), users)
	// The node has moved from Mosquitto. One of those files is a link to a place that the new machines lack.
	const mosquittoConf = "../mosquitto/mosquitto.conf"
	equal(t, "making Mosquitto's directory", os.Mkdir(path(0, "../mosquitto"), 0o700), nil)
	_, mqttPort, _ := net.SplitHostPort(sure(servers.FreeAddress()))
	writeFile(t, path(0, mosquittoConf), "listener "+mqttPort+" "+hosts[0]+"\nallow_anonymous true\nacl_file acl\n")
	writeFile(t, path(0, "../acl"), "topic sensors/#\n")
	equal(t, "linking the ACL", os.Symlink("../acl", path(0, "../mosquitto/acl")), nil)
	writeFile(t, path(0, "holdfast.toml"), contentOf(path(0, "holdfast.toml"))+"[mqtt]\ninclude = '"+mosquittoConf+"'\n")
	first := inprocess.StartFile(t, path(0, "holdfast.toml"))
	publish := func(member int) uint64 {
		nc := sure(nats.Connect(sure(config.Peek(path(member, "holdfast.toml"))).NATS.Listen, nats.UserInfo("app", "secret")))
		defer nc.Close()
		js := sure(nc.JetStream(nats.MaxWait(generous)))
		wait.For(t, generous, "the stream serves", func() error { _, err := js.StreamInfo("KEPT"); return err })
		return sure(js.Publish("kept", nil)).Sequence
	}
	expect(t, "health --wait 1m -c "+path(0, "holdfast.toml"), 0)
	equal(t, "the first message", publish(0), 1)

	// The commands that init prints leave the node alone, and serve the empty machines.
	_, printed := holdfast("init", "--open", "--dir", filepath.Join(root, "new"), "n1=10.0.0.1", "n2=10.0.0.2", "n3=10.0.0.3")
	for line := range strings.Lines(local.Replace(printed)) {
		if strings.Contains(line, "scp ") {
			onModelMachines(t, root, line)
		}
	}
	equal(t, "the node's users", contentOf(path(0, "nats.conf")), users)
	equal(t, "the secret of an empty machine", contentOf(path(1, "cluster.secret")), contentOf(filepath.Join(root, "new/n2/cluster.secret")))

	writeFile(t, path(0, "cluster.secret"), strings.Repeat("random", 8))
	writeFile(t, path(0, "holdfast.toml"), contentOf(path(0, "holdfast.toml"))+local.Replace(recipeWith("by-hand.md", "toml", "[cluster]")))
	onModelMachines(t, root, local.Replace(recipeWith("by-hand.md", "sh", "for new in")))
	onModelMachines(t, root, local.Replace(recipeWith("by-hand.md", "sh", "mosquitto")))
	for member := 1; member < 3; member++ {
		writeFile(t, path(member, mosquittoConf), strings.Replace(contentOf(path(member, mosquittoConf)), hosts[0], hosts[member], 1))
		file := path(member, "holdfast.toml")
		writeFile(t, file, strings.Replace(own(member, contentOf(file)), `name = "n1"`, fmt.Sprintf(`name = "n%d"`, member+1), 1))
		expect(t, "check -c "+file, 0, "is valid")
		inprocess.StartFile(t, file)
	}
	equal(t, "the reload", first.Reload(), nil)
	for member := range 3 {
		wait.For(t, generous, "all vote", func() error {
			_, status := holdfast("status", "--json", "-c", path(member, "holdfast.toml"))
			if strings.Count(status, `"state": "voter"`) != 3 || strings.Contains(status, `"kind": "restart"`) {
				return fmt.Errorf("the status is %s", status)
			}
			return nil
		})
	}
	first.Kill()
	equal(t, "the next message, without the first node", publish(1), 2)
}
