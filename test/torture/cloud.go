package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/test/servers"
	"holdfast/test/servers/farbroker"
	"holdfast/test/servers/farbroker/farserver"
)

// cloud is the far side of the cluster's MQTT bridge. It hangs up now and then.
type cloud struct {
	*farserver.Server
	table string // for the nodes' configuration
	// isCalm suspends the hang-ups. The status rightly warns of a far side that keeps hanging up, and no remedy ends that.
	isCalm atomic.Bool
}

// startCloud runs one until the context ends.
func (c *cluster) startCloud(ctx context.Context, filter string) error {
	host := "127.0.0.1"
	if c.network != nil {
		host = bridgeAddress
	}
	server, err := farserver.Start(host, farbroker.Limits{}, nil)
	if err != nil {
		return err
	}
	const table = "\n[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nout = [%q]\nack_timeout = '5s'\n"
	c.cloud = &cloud{Server: server, table: fmt.Sprintf(table, server.Address(), filter)}
	go func() {
		defer server.Close()
		for servers.Wait(ctx, 17*time.Second) {
			if !c.cloud.isCalm.Load() {
				server.With((*farbroker.Broker).HangUp)
			}
		}
	}()
	return nil
}

// lacks returns nil if the cloud has got the messages of a stream, each for the first time in the stream's order. It may have others.
func (c *cloud) lacks(messages []stored, mayBeEarly map[string]bool) error {
	places := map[string]int{}
	c.With(func(b *farbroker.Broker) {
		for i := len(b.Got); i > 0; i-- {
			places[idOf(b.Got[i-1].Payload)] = i
		}
	})
	last := 0
	for _, m := range messages {
		switch at := places[m.id]; {
		case at == 0:
			return fmt.Errorf("the far side of the bridge lacks %s, which is message %d of %d", m.id, m.seq, len(messages))
		case mayBeEarly[m.id]:
		case at < last:
			return fmt.Errorf("%s has overtaken another message on the bridge", m.id)
		default:
			last = at
		}
	}
	return nil
}

// auditCloud: the bridge has sent the ledger. A message that the site has lost may have crossed before its publisher repeated it.
func (y *year) auditCloud(ctx context.Context) error {
	if y.cloud == nil {
		return nil
	}
	if y.hasFounded && y.reports("holdfast bridges resume cloud") == nil {
		y.note("  the operator resumes the bridge")
		n := y.nodes[0]
		if _, err := y.holdfast(ctx, n.place, n.Folder, "bridges", "resume", "cloud", "--monitor", n.Address(servers.MonitorPort)); err != nil {
			return err
		}
	}
	return y.cloud.lacks(y.ledger.contents[""], y.atRisk(&y.ledger))
}
