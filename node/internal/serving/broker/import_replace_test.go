package broker

import (
	"errors"
	"testing"
	"time"

	"holdfast/internal/mosquitto/database"
)

func TestAFailedReplacementSaysWhetherItHasDeletedData(t *testing.T) {
	for _, hadData := range []bool{true, false} {
		r := newRig(t)
		r.connect("opener", nil).leave()
		if hadData {
			r.connect("early", expiresAfter(60)).send(withRetain(publishPacket("state", "new", 1, nil)))
		}
		r.reloadSettings(Settings{QueueBytes: 4000})
		outcome := r.beginImport(savedBacklog(100, 1), database.ImportOptions{Replace: true})
		r.broker.leader.importer.plan.needs = importNeeds{} // as if the space went away after the estimate
		r.pass(2 * time.Second)
		expect(t, "the state", r.mqttState(), noMQTTState)
		expect(t, "the outcome has the cause", errors.Is(*outcome, errImportOverflows), true)
		expect(t, "the outcome has the deletion", errors.Is(*outcome, ErrEmptied), hadData)
	}
}
