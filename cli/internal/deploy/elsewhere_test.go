package deploy

import (
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
)

func TestASiteThatNamesFilesOfItsMachinesIsDeployed(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", "")
	synctest.Test(t, func(t *testing.T) {
		w := secureSite(t, "n1=n1.test n2=n2.test n3=n3.test")
		w.nodes = map[string]*model{}
		for _, name := range memberNames {
			w.nodes[name+".test"] = &model{world: w, name: name, files: map[string]plan.Found{}}
		}
		shared := strings.Replace(w.read(site.SharedFile), `"cluster.secret"`, `"$CREDENTIALS_DIRECTORY/cluster.secret"`, 1)
		w.write(site.SharedFile, "include = ['$CREDENTIALS_DIRECTORY/users.toml']\n"+shared)
		w.write(site.NATSFile, w.read(site.NATSFile)+"mqtt { port: 8883, tls { cert_file: /etc/holdfast/nats.pem, key_file: /absent/nats.key } }\n")
		w.must(w.deploy(Options{}))
		w.write(site.NATSFile, w.read(site.NATSFile)+"max_payload: 2MB\n")
		w.must(w.deploy(Options{}))
		n1 := w.nodes["n1.test"]
		if string(n1.loaded[plan.ConfigDirectory+site.NATSFile].Content) != w.read(site.NATSFile) {
			t.Errorf("n1 has not loaded the change:\n%s", &w.out)
		}
		if cfg, err := configOnMachine(n1.files); cfg == nil || cfg.Cluster != "edge" {
			t.Errorf("the machine's configuration is %v, %v", cfg, err)
		}
		w.must(w.deploy(Options{}))
		if len(w.changes) > 0 {
			t.Errorf("the next deployment does %v", w.changes)
		}
	})
}
