package rights

import "testing"

func TestAConsumerThatIsNamedForAllStreamsIsOpenOnlyToThoseWhoseListCoversIt(t *testing.T) {
	audit := Consumer{"JOBS", "audit"}
	reader := &User{Name: "reader", Read: []string{"JOBS"}, Protected: map[Consumer]string{{"*", "audit"}: ""}}
	if reader.CheckName(audit) == nil || reader.CheckName(Consumer{"JOBS", "other"}) != nil {
		t.Error("a reader must be refused exactly that name")
	}
	reader.Consume = []Consumer{{"JOBS", "*"}}
	if err := reader.CheckName(audit); err != nil {
		t.Error(err)
	}
}
