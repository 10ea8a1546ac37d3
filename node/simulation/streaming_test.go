package simulation

import "testing"

func TestStreamingClientsOutliveFaults(t *testing.T) {
	c := newCampaign(t)
	for _, seed := range []uint64{102, 105, 108} {
		c.run(seed)
	}
	if c.seen["message of NATS Streaming was acknowledged"] == 0 {
		t.Error("no message of NATS Streaming was acknowledged")
	}
}
