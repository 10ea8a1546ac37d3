package jetstream

import (
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// The log has the end of the batch, and the leader's response is lost. No later leader knows of the batch.
func TestTheEndOfAFastBatchGetsAResponseWithoutItsLeader(t *testing.T) {
	const unknown, refused = `"err_code":10208`, `"err_code":10060`
	for name, test := range map[string]struct {
		seq, operation int
		header         []string
		want           string
	}{
		"a commit":         {2, server.FastBatchOpCommit, nil, `{"stream":"ORDERS","seq":2,"batch":"b","count":2}`},
		"a mark":           {2, server.FastBatchOpCommitEob, nil, `{"stream":"ORDERS","seq":1,"batch":"b","count":1}`},
		"a refused commit": {2, server.FastBatchOpCommit, []string{"Nats-Expected-Stream: other"}, refused},
		"a gap":            {3, server.FastBatchOpAppend, nil, unknown},
		"a late commit":    {3, server.FastBatchOpCommit, nil, unknown},
		"a late mark":      {3, server.FastBatchOpCommitEob, nil, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			f := withIngest(t)
			f.ingest("b fail", 1, server.FastBatchOpStart)
			f.run()
			f.ingest("b fail", test.seq, test.operation, test.header...)
			f.flush()
			f.follow()
			f.told()
			f.commit()
			f.lead()
			f.run()
			if got := f.told(); strings.Count(got, test.want) != 1 || strings.Count(got, `"stream"`) != 1 {
				t.Errorf("the publisher gets %q, want %s", got, test.want)
			}
		})
	}
}

func TestTheCommitOfAFastBatchGetsAResponseIfItsStreamIsDeleted(t *testing.T) {
	for _, operation := range []int{server.FastBatchOpCommit, server.FastBatchOpCommitEob} {
		f := withIngest(t)
		f.ingest("b fail", 1, server.FastBatchOpStart)
		f.run()
		f.told()
		f.sendFromMany("$JS.API.STREAM.DELETE.ORDERS", f.inbox(), "")
		f.flush()
		f.ingest("b fail", 2, operation)
		f.run()
		if got := f.told(); strings.Count(got, `"error"`) != 1 {
			t.Errorf("operation %d gets %q", operation, got)
		}
	}
}
