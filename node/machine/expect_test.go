package machine

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func TestAStreamExpectsMessagesOnlyIfItCanTellASilence(t *testing.T) {
	for _, c := range []struct {
		every, except string
		config        server.StreamConfig
		want          time.Duration
		refusal       string
	}{
		{every: "1s", want: time.Second},
		{every: " 1 day ", except: " a.*.alarm\tb.> ", want: 24 * time.Hour},
		{every: "5m", config: server.StreamConfig{MaxAge: 301 * time.Second}, want: 5 * time.Minute},
		{every: "5m", config: server.StreamConfig{Sealed: true}},
		{every: "5m", config: server.StreamConfig{MaxAge: 5 * time.Minute}, refusal: "make max_age longer than 5m"},
		{every: "5m", config: server.StreamConfig{Retention: server.InterestPolicy}, refusal: "retention limits"},
		{every: "5m", config: server.StreamConfig{Retention: server.WorkQueuePolicy}, refusal: "retention limits"},
		{every: "5m", config: server.StreamConfig{SubjectDeleteMarkerTTL: time.Hour}, refusal: "remove subject_delete_marker_ttl"},
		{every: "999ms", refusal: "at least 1s"},
		{every: "-5m", refusal: "at least 1s"},
		{every: "300", refusal: `such as "30s"`},
		{every: "300y", refusal: "no duration"},
		{every: strings.Repeat("9", 1000) + "d", refusal: "longer than 100 bytes"},
		{every: "5m", except: "a.>,b.>", refusal: "spaces between them"},
		{every: "5m", except: "a/#", refusal: "is no subject"},
		{every: "5m", except: "a.>.b", refusal: "is no subject"},
		{every: "5m", except: "a..b", refusal: "is no subject"},
		{except: "a.>", refusal: "set both"},
	} {
		c.config.Name, c.config.Storage, c.config.Metadata = "S", server.FileStorage, map[string]string{ExpectExceptKey: c.except}
		if c.every != "" {
			c.config.Metadata[ExpectEveryKey] = c.every
		}
		_, refusal := NormalizeStream(&c.config, Limits{}, false)
		if (refusal != nil) != (c.refusal != "") || refusal != nil && !strings.Contains(refusal.Description, c.refusal) {
			t.Errorf("%.20q except %q: got the refusal %v, want %q", c.every, c.except, refusal, c.refusal)
		}
		if e, expects := ExpectationOf(&c.config); e.Every != c.want || expects != (c.want > 0) {
			t.Errorf("%.20q except %q: expects a message every %v, want %v", c.every, c.except, e.Every, c.want)
		}
	}
}
