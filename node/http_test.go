package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/node/internal/ops/nodestatus"
	"holdfast/node/internal/serving/httpapi"
	"holdfast/node/machine"
)

// The other tests of the HTTP API are in its package. This one chooses the findings of the status.
func TestAFindingNeedsThePermissionForItsConsumer(t *testing.T) {
	t.Parallel()
	cfg := config.Default()
	cfg.Store, cfg.NATS.Listen, cfg.Monitor.Listen, cfg.HTTP.Listen = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.NATS.Include = includeFile(t, `accounts {
		A { jetstream: enabled, users [{user: a, password: p}, {user: narrow, password: p, permissions: {publish: "$JS.API.CONSUMER.INFO.S.one"}}] }
		B { jetstream: enabled, users [{user: b, password: p}] }
	}`)
	n, err := Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	awaitServing(t, n)
	status := &Status{Findings: []nodestatus.Finding{{Cause: "disk"}, {Account: "A", Stream: "S", Consumer: "gone", Cause: "gone"}}}
	for account, user := range map[string]string{"A": "a", "B": "b"} {
		js := dial(t, n, nats.UserInfo(user, "p"))
		if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"one", "two"} {
			if _, err := js.AddConsumer("S", &nats.ConsumerConfig{Durable: name}); err != nil {
				t.Fatal(err)
			}
			status.Findings = append(status.Findings, nodestatus.Finding{Account: account, Stream: "S", Consumer: name, Cause: user + "-" + name})
		}
	}
	api := httpapi.New(httpapi.Options{Logins: n.http.logins, Status: func() *Status { return status },
		Inspect: func(context.Context, func(*machine.Machine)) error { return nil }})
	for _, c := range []struct{ user, target, want string }{
		{"a", "findings", "[{a-one} {a-two}]"},
		{"b", "findings", "[{b-one} {b-two}]"},
		{"narrow", "findings", "[{a-one}]"},
		{"b", "streams/S/consumers/two", "[{b-two}]"},
		{"narrow", "streams/S/consumers/two", "[]"},
	} {
		request, response := httptest.NewRequest(http.MethodGet, "/v1/"+c.target, nil), httptest.NewRecorder()
		request.SetBasicAuth(c.user, "p")
		api.ServeHTTP(response, request)
		var body struct{ Items, Findings []struct{ Cause string } }
		err := json.Unmarshal(response.Body.Bytes(), &body)
		if got := fmt.Sprint(append(body.Items, body.Findings...)); err != nil || got != c.want {
			t.Errorf("%s as %s: %v %s, want %s", c.target, c.user, err, response.Body, c.want)
		}
	}
}
