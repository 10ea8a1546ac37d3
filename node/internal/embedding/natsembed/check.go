package natsembed

import (
	"net"
	"os"
	"strconv"

	"holdfast/node/config"
)

// Check adds a complaint to cfg for each error in nats.include that a start would meet,
// including port conflicts and the accounts of [stan], [fleet] and definitions. It notes the settings that
// have no effect, and warns of ports without authentication. It opens no port.
func Check(cfg *config.Config) {
	if _, err := os.ReadFile(cfg.NATS.Include); err != nil && cfg.NATS.Include != "" {
		return // config.Load reports the error
	}
	in, err := readIncluded(cfg.NATS.Include)
	if err != nil {
		cfg.Complain("nats.include", "%v", err)
		return
	}
	in.noteIgnored(cfg)
	if cfg.Stan != nil {
		if _, err := in.streamingAccount(cfg.Stan); err != nil {
			cfg.Complain("stan.account", "%v", err)
		}
	}
	if cfg.Fleet != nil {
		in.checkFleet(cfg)
	}
	in.checkDefinitions(cfg)
	in.attached() // it declares the system account
	opts, err := natsOptions(in.options, cfg, nil)
	if err != nil {
		return // a bad address, which config.Load reports
	}
	if _, err := newServer(opts); err != nil { // also fills in the default listen addresses
		cfg.Complain("nats.include", "nats.include %s: %v", cfg.NATS.Include, err)
	} else if warning := openPorts(opts); warning != "" {
		cfg.Warn("nats.listen", "%s", warning)
	}
	if err := in.checkPreloads(); err != nil {
		cfg.Complain("nats.include", "nats.include %s: resolver_preload: %v", cfg.NATS.Include, err)
	}
	for _, l := range []struct {
		label, host string
		port        int
	}{
		{"http", opts.HTTPHost, opts.HTTPPort},
		{"https", opts.HTTPHost, opts.HTTPSPort},
		{"prof_port", opts.Host, opts.ProfPort},
		{"leafnodes", opts.LeafNode.Host, opts.LeafNode.Port},
		{"gateway", opts.Gateway.Host, opts.Gateway.Port},
		{"websocket", opts.Websocket.Host, opts.Websocket.Port},
		{"mqtt", opts.MQTT.Host, opts.MQTT.Port},
	} {
		if l.port > 0 {
			cfg.CheckPort("nats.include", l.label+" of nats.include", net.JoinHostPort(l.host, strconv.Itoa(l.port)))
		}
	}
}
