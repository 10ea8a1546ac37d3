package natsembed

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/node/config"
)

// withWorkers returns a configuration in which each user has a consumer of its own, and may read the stream.
func withWorkers(count int) *config.Config {
	cfg := &config.Config{}
	for i := range count {
		name := fmt.Sprint("u", i)
		cfg.Users = append(cfg.Users, config.User{
			Name: name, PasswordHash: "hash", Consume: []string{"JOBS/" + name}, Read: []string{"JOBS"}, Subscribe: []string{"commands." + name + ".>"},
		})
	}
	return cfg
}

func TestPermissionsNameForeignConsumersOnlyWhereTheFrontEndDoesNotCheck(t *testing.T) {
	const exporter = `B { jetstream: enabled, exports: [{service: "$JS.API.>"}] }`
	for _, c := range []struct {
		name, include, account, publish string
		isDenied                        bool
	}{
		{name: "a plain node"},
		{name: "a hub", include: `leafnodes { port: 7522 }`},
		{name: "another mapping", include: `mappings { "a.>": "b.>" }`},
		{name: "an exported API", include: `accounts { ` + exporter + ` }`, account: "B"},
		{name: "another listed request", publish: "$JS.API.CONSUMER.PAUSE.>"},
		{name: "a listed request", publish: "$JS.API.CONSUMER.>", isDenied: true},
		{name: "no JetStream", include: `jetstream: disabled`, isDenied: true},
		{name: "a mapped API", include: `mappings { "$JS.API.>": "$JS.hub.API.>" }`, isDenied: true},
		{name: "a default domain", include: `default_js_domain { "$G": "" }`, isDenied: true},
		{name: "a gateway", include: `gateway { name: east, port: 7222 }`, isDenied: true},
		{name: "foreign routes", include: `cluster { name: east, port: 6222 }`, isDenied: true},
		{
			name: "an imported API", account: "A", isDenied: true,
			include: `accounts { A { jetstream: enabled, imports: [{service: {account: B, subject: "$JS.API.>"}}] }, ` + exporter + ` }`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := withWorkers(2)
			cfg.NATS.Include = writeConf(t, c.include)
			cfg.Users[0].Account, cfg.Users[1].Account = c.account, c.account
			if c.publish != "" {
				cfg.Users[0].Publish = []string{c.publish}
			}
			in, err := readConfigured(cfg, false)
			if err != nil {
				t.Fatal(err)
			}
			denied := in.options.Users[0].Permissions.Publish.Deny
			if slices.Contains(denied, "$JS.API.CONSUMER.DELETE.JOBS.u1") != c.isDenied || slices.Contains(denied, "$JS.API.CONSUMER.DELETE.JOBS.u0") {
				t.Errorf("u0 is denied %q", denied)
			}
		})
	}
}

func BenchmarkReadUsers(b *testing.B) {
	for _, count := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			cfg := withWorkers(count)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := readConfigured(cfg, false); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
