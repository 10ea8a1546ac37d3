package findings

import (
	"errors"
	"strings"
	"testing"
)

func TestNoWorkerSaysThatRightsRefuseThePulls(t *testing.T) {
	c := &Consumer{Pending: 2, NoPuller: errors.New("user u may not use it; add it to the user's consume")}
	cause, remedy := new(track).explain(c, NoWorker)
	if !strings.HasSuffix(cause, "no worker, and user u may not use it") || !strings.HasPrefix(remedy, "add it to the user's consume; or start a worker") {
		t.Errorf("the cause is %q, and the remedy %q", cause, remedy)
	}
}
