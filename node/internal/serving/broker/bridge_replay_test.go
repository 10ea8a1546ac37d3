package broker

import (
	"testing"
	"time"

	"holdfast/node/internal/serving/frontend"
)

// subscribeToBothFirst runs until the far side has the subscription to both/#, and no other.
func (r *bridgeRig) subscribeToBothFirst() {
	r.settings.In = append(r.settings.In[1:], r.settings.In[0])
	r.reload()
	r.sensor.send(withRetain(publishPacket("both/a", "own", 1, nil)))
	for r.far.Subscribes == 0 {
		r.run(frontend.TickInterval)
	}
}

func TestAReloadWithinAReplayBringsNoOldValueBack(t *testing.T) {
	r := newBridgeRig(t)
	r.far.Values = map[string]string{"site/both/a": "old"}
	r.subscribeToBothFirst()
	r.reload()
	r.run(5 * time.Second)
	expect(t, "the site's value", r.retainedAt("both/a"), "both/a=own retained")
}

func TestAReplayEndsAlthoughAnotherFilterIsRefused(t *testing.T) {
	r := newBridgeRig(t)
	r.subscribeToBothFirst()
	r.far.RefusesFilter = true
	r.run(5 * time.Second)
	r.far.HangUp()
	r.far.Command(withRetain(publishPacket("site/both/a", "later", 1, nil)))
	r.run(5 * time.Second)
	expect(t, "the site's value", r.retainedAt("both/a"), "both/a=later retained")
}
