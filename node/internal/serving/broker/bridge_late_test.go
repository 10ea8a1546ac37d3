package broker

import (
	"strings"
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
		panel := r.connect("panel", nil).listen("both/#", 1)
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
		panel.expect(strings.Join(append(numbered("both/%d=old retained", 12), numbered("both/%d="+value, 12)...), ", "))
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

func TestTheWaitForLateCopiesLosesNoCommand(t *testing.T) {
	for name, c := range map[string]struct {
		farValue, first string
		losesSession    bool
		wait            time.Duration
		fetched         string
	}{
		"behind its copy":        {farValue: "go", first: "go"},
		"behind news":            {farValue: "news", first: "go", fetched: "down/a=news, "},
		"behind another command": {first: "stop"},
		"behind a removal":       {},
		"after a loss of all":    {first: "go", losesSession: true},
		"after the pause":        {first: "go", wait: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			for _, version := range bridgeVersions {
				r, panel := newCommandedRig(t, version)
				r.far.Filters = nil
				r.retainFar("down/a", c.farValue)
				r.far.HasSession = !c.losesSession
				r.far.ReplayPause = time.Second
				r.beginFetch()
				r.run(2*time.Second + c.wait)
				r.retainFar("down/a", c.first)
				r.retainFar("down/a", "go")
				r.run(time.Second)
				panel.expect(c.fetched + "down/a=" + c.first + ", down/a=go")
			}
		})
	}
}

func TestACommandMayRepeatAValueThatIsNewerThanTheSubscription(t *testing.T) {
	r := newBlockRig(t, packet.V311, 1)
	panel := r.connect("panel", nil).listen("both/a", 1)
	r.cutLine()
	r.beginFetch()
	r.run(time.Second)
	r.retain("both/a", "on", 1)
	r.run(time.Second)
	r.retainFar("both/a", "on")
	r.run(time.Second)
	panel.expect("both/a=on, both/a=on")
}
