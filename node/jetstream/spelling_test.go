package jetstream

import (
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/serving/definition"
)

func TestTheAPIRefusesOnlyANewSubjectWithAWildcardOfMQTT(t *testing.T) {
	f := newFixture(t)
	config := server.StreamConfig{Name: "S", Subjects: []string{"sensors/#"}, Storage: server.FileStorage}
	if refusal := f.refusal("STREAM.CREATE.S", config); !strings.Contains(refusal.Description, `write "sensors.>"`) {
		t.Errorf("the refusal is %v", refusal)
	}

	text, _ := definition.ConfigOf(&config)
	f.door.Define(&definition.Definition{ObjectName: machine.ObjectName{Stream: "S"}, Config: text}, func(err *server.ApiError) {
		if err != nil {
			t.Error(err)
		}
	})
	f.run()
	f.createStream(config) // as an application does at each start
	config.Subjects = append(config.Subjects, "lang.c++", "files.a/b")
	if updated := call[server.JSApiStreamUpdateResponse](f, "STREAM.UPDATE.S", config); updated.Error != nil {
		t.Error(updated.Error)
	}
	config.Subjects = append(config.Subjects, "pumps/+")
	f.wantError(server.JSStreamInvalidConfigF, "STREAM.UPDATE.S", config)
}
