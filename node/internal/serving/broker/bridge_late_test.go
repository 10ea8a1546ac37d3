package broker

import (
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/frontend"
)

func TestALongLateReplayBringsNoOldValueBack(t *testing.T) {
	for variant := range 8 {
		r := newBlockRig(t, bridgeVersions[variant%2], 1)
		r.settings.In = r.settings.In[1:] // so the SUBSCRIBE precedes the backlog
		r.reload()
		topics := numbered("both/%d", 12)
		for _, topic := range topics {
			r.retain(topic, "old", 1)
		}
		r.run(5 * time.Second)
		r.cutLine()
		value := []string{"new", ""}[variant/2%2]
		r.far.HasSession = variant < 4
		r.far.ReplayPause = frontend.TickInterval
		for _, topic := range topics {
			r.retain(topic, value, 1)
		}
		r.beginFetch()
		r.run(frontend.TickInterval) // only the first copy precedes the ping
		r.far.ReplayPause = 4 * time.Second
		r.run(time.Minute)
		for _, topic := range topics {
			r.expectValue(topic, value)
			expect(t, "the far value", r.far.Values["site/"+topic], value)
		}
	}
}

func TestTheRetainFlagProvesALateCopyWithoutADigest(t *testing.T) {
	r := newBridgeRig(t)
	r.settings.Version = packet.V311
	r.far.Values = map[string]string{"site/both/a": "old", "site/both/b": "theirs"}
	r.far.ReplayPause = time.Second
	r.subscribeToBothFirst()
	r.run(5 * time.Second)
	r.expectValue("both/a", "own")
	r.expectValue("both/b", "theirs")
}
