package jetstream

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

func TestAConsumerFollowsTheReplicasOfItsStream(t *testing.T) {
	for name, test := range map[string]struct {
		own, want int
		next      server.StreamConfig
	}{
		"fewer replicas":     {3, 1, server.StreamConfig{Name: "S", Replicas: 1}},
		"interest retention": {1, 3, server.StreamConfig{Name: "S", Replicas: 3, Retention: server.InterestPolicy}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.createStream(server.StreamConfig{Name: "S", Replicas: 3})
			first := server.ConsumerConfig{Durable: "C", AckPolicy: server.AckExplicit, Replicas: test.own}
			f.createConsumer("S", first)
			f.updateStream(test.next)
			shown := *f.info("S", "C").Config
			if backup := f.machine.Consumer("S", "C").Backup(); shown.Replicas != test.want || backup.Config.Replicas != test.want {
				t.Errorf("the consumer shows %d replicas, and its backup %d", shown.Replicas, backup.Config.Replicas)
			}
			for _, action := range []server.ConsumerAction{server.ActionCreate, server.ActionUpdate} {
				for _, config := range []server.ConsumerConfig{shown, first} {
					request := server.CreateConsumerRequest{Stream: "S", Config: config, Action: action}
					if response := call[server.JSApiConsumerCreateResponse](f, "CONSUMER.CREATE.S.C", request); response.Error != nil {
						t.Errorf("%v with %d replicas: %v", action, config.Replicas, response.Error)
					}
				}
			}
		})
	}
}
