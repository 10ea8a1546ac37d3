package migrate_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/migrateapi"
)

func TestMigratedStreamsKeepTheirProtection(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	kinds := map[string]string{"sealed": ``, "audit": `"deny_delete":true,"deny_purge":true`, "nodelete": `"deny_delete":true`}
	for name, fields := range kinds {
		from.create(name, fields)
		from.publish(name, 6, 0)
	}
	from.api("STREAM.UPDATE.sealed", `{"name":"sealed","subjects":["sealed.>"],"sealed":true}`)
	to.migrate(from.source(), 18)

	for name := range kinds {
		try := func(step, body string) {
			must(to.conn.Request(migrateapi.Subject(step, name), []byte(body), patience))
		}
		want := must(to.js.StreamInfo(name)).Config
		workQueue, bare := fmt.Sprintf(`{"config":{"name":%q,"retention":"workqueue"}}`, name), fmt.Sprintf(`{"config":{"name":%q}}`, name)
		try(migrateapi.Begin, bare)
		try(migrateapi.Begin, workQueue)
		try(migrateapi.Remove, `{"ranges":[[5,5]]}`) // no purge could remove it alone
		if want.DenyPurge {
			try(migrateapi.Remove, `{"ranges":[[1,6]]}`)
		}
		if want.Sealed {
			try(migrateapi.Begin, `{"config":{"name":"sealed","max_msgs":1}}`)
			try(migrateapi.Store, string((&migrateapi.Message{Seq: 7, Subject: []byte("sealed.0")}).Append(migrateapi.AppendPrefix(nil, 6, 0))))
			try(migrateapi.Skip, `{"last":9}`)
			for _, change := range []string{`"max_msgs":1`, `"max_age":1000000000`, `"sources":[{"name":"audit"}]`} {
				try(migrateapi.End, `{"config":{"name":"sealed","sealed":true,"deny_delete":true,"deny_purge":true,`+change+`}}`)
			}
		}
		try(migrateapi.End, bare)
		got := must(to.js.StreamInfo(name)).Config
		equal(t, name+": protection", []bool{got.Sealed, got.DenyDelete, got.DenyPurge}, []bool{want.Sealed, want.DenyDelete, want.DenyPurge})
		to.expectContents(name, from.contents(name))
	}
	to.migrate(from.source(), 0)
}

func TestAMigrationMakesNoStreamThatTheAPIRefuses(t *testing.T) {
	t.Parallel()
	to := startTarget(t, 1, "jetstream { max_file_store: 64MB }", "no_auth_user: u",
		"accounts { A { jetstream { max_mem: 0, max_file: -1 }, users [{user: u, password: p}] } }")
	step := func(step, name, fields string) *server.ApiError {
		var response migrateapi.Response
		body := fmt.Appendf(nil, `{"config":{"name":%q,%s}}`, name, fields)
		check(t, json.Unmarshal(must(to.conn.Request(migrateapi.Subject(step, name), body, patience)).Data, &response))
		return response.Error
	}
	to.create("origin", `"max_msg_size":100`)
	to.create("audit", `"deny_purge":true`)
	step(migrateapi.Begin, "audit", `"allow_rollup_hdrs":true`)
	step(migrateapi.End, "audit", `"allow_rollup_hdrs":true`)
	config := must(to.js.StreamInfo("audit")).Config
	equal(t, "deny_purge and rollups", []bool{config.DenyPurge, config.AllowRollup}, "[true false]")

	for i, fields := range []string{`"storage":"memory"`, `"max_bytes":1000000000`, `"max_msg_size":10,"mirror":{"name":"origin"}`} {
		name := fmt.Sprint("S", i)
		var refused server.ApiResponse
		check(t, json.Unmarshal(must(to.conn.Request("$JS.API.STREAM.CREATE."+name, fmt.Appendf(nil, `{"name":%q,%s}`, name, fields), patience)).Data, &refused))
		if refused.Error == nil || step(migrateapi.Begin, name, `"storage":"file"`) != nil {
			t.Errorf("%s: the API accepts it, or a plain stream is refused", fields)
		}
		for _, next := range []string{migrateapi.Inspect, migrateapi.Begin, migrateapi.End} {
			if got := step(next, name, fields); fmt.Sprint(got) != fmt.Sprint(refused.Error) {
				t.Errorf("%s with %s: %v, want %v", next, fields, got, refused.Error)
			}
		}
	}
	if step(migrateapi.Begin, "a/b", `"storage":"file"`) == nil {
		t.Error("a name with a slash is accepted")
	}
}

func TestALaterRunFollowsProtectedStreams(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	const both = `"deny_delete":true,"deny_purge":true`
	change := func(name, key string, value any) {
		var info struct{ Config map[string]any }
		check(t, json.Unmarshal(from.api("STREAM.INFO."+name, ""), &info))
		info.Config[key] = value
		from.api("STREAM.UPDATE."+name, string(must(json.Marshal(info.Config))))
	}
	for name, fields := range map[string]string{
		"ring": both + `,"max_msgs":6`, "history": both + `,"max_msgs_per_subject":2`, "queue": both + `,"retention":"workqueue"`,
		"purged": `"deny_delete":true`, "late": ``, "sealed": ``, "trimmed": both,
	} {
		from.create(name, fields)
		from.consumer(name, "c", "")
		from.publish(name, 6, 0)
	}
	change("sealed", "sealed", true)
	to.migrate(from.source(), 7*6)

	from.publish("ring", 2, 0)
	from.publish("history", 2, 0)
	from.fetch("queue", "c", 3, 1)
	from.api("STREAM.PURGE.purged", `{"filter":"purged.1"}`)
	check(t, from.js.DeleteMsg("late", 5))
	from.publish("late", 1, 0)
	change("late", "sealed", true)
	from.fetch("sealed", "c", 2, 0, 1)
	change("sealed", "description", "changed")
	to.migrate(from.source(), 2+2+1)
	to.expectSame(from.side)
	equal(t, "next message of the sealed stream", to.fetch("sealed", "c", 1), "[3]")

	// The target cannot know that a limit removed these messages, so it takes a new copy.
	change("trimmed", "max_msgs", 4)
	change("trimmed", "max_msgs", -1)
	from.fetch("sealed", "c", 1)
	to.migrate(from.source(), 4)
	to.expectSame(from.side)
}
