package node_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/host/mounts"
	"holdfast/node"
	"holdfast/node/status/events"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// awaitEvents waits until `holdfast events` prints all the texts.
func awaitEvents(t *testing.T, n *inprocess.Node, texts ...string) {
	t.Helper()
	awaitProbe(t, func() error {
		var out bytes.Buffer
		err := node.PrintEvents(&out, n.MonitorAddr().String(), time.Time{}, false)
		printed := strings.Join(strings.Fields(out.String()), " ")
		for _, text := range texts {
			if err == nil && !strings.Contains(printed, text) {
				err = fmt.Errorf("%q is missing in:\n%s", text, &out)
			}
		}
		return err
	})
}

func TestAWipedMemberKeepsItsEvents(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{Secret: secret}, 3)
	leader := nodes.Leader()
	wiped := nodes.Without(leader)[0]
	name := wiped.Name()
	if err := node.BackupTo(t.Context(), io.Discard, wiped.MonitorAddr().String(), io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := leader.Reload(); err != nil {
		t.Fatal(err)
	}
	awaitEvents(t, leader, " became the leader", leader.Name()+" reloaded", name+" made a backup")
	wiped.Kill()
	if err := os.RemoveAll(wiped.Member.Store); err != nil {
		t.Fatal(err)
	}
	awaitEvents(t, leader, "has no connection to "+name)
	nodes.Start()
	awaitEvents(t, leader, name+" made a backup", name+" started after a crash", name+" has healed", "is connected to "+name+" again")
}

func TestAReloadNamesTheKeysAndUsersThatHaveChangedSinceTheLastOne(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	users := strings.ReplaceAll(jobUsers, "HASH", string(hash))
	n := inprocess.Start(t, servers.Cluster{Tables: users})
	reload := func() {
		t.Helper()
		n.Configure()
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	users = strings.NewReplacer("JOBS/work", "JOBS/wrok", `"sensor"`, `"probe"`).Replace(users)
	n.Description.Tables = users
	reload()
	reload()
	for i := range 7 {
		users += fmt.Sprintf("\n[[user]]\nname = \"u%d\"\npassword_hash = %q\nadmin = true\n", i, hash)
	}
	n.Description.Tables, n.Member.Settings = users, "scrub_mb_per_s = 64"
	reload()

	var out bytes.Buffer
	var list events.List
	if err := node.PrintEvents(&out, n.MonitorAddr().String(), time.Time{}, true); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(out.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range list.Events {
		if e.Kind == events.Reloaded || e.Kind == events.Users {
			got = append(got, e.Kind+": "+e.Text)
		}
	}
	want := []string{
		`reloaded: reloaded its configuration; changed keys: user`,
		`users: reloaded its users: added "probe"; changed "worker"; removed "sensor"`,
		`reloaded: reloaded its configuration`,
		`reloaded: reloaded its configuration; changed keys: scrub_mb_per_s, user`,
		`users: reloaded its users: added "u0", "u1", "u2", "u3", "u4" and 2 more`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDeletionsAndPurgesAreEventsAndALoopTakesOneLine(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	n := inprocess.Start(t, servers.Cluster{Tables: strings.ReplaceAll(jobUsers, "HASH", string(hash))})
	s, ctx := newJobSite(t, n, "admin"), t.Context()
	worker, err := jetstream.New(s.login(n, "worker"))
	s.must(err)
	bucket, err := s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "totals"})
	s.must(err)
	totals, err := worker.Stream(ctx, "KV_totals")
	s.must(err)
	for i := range 20 {
		_, err = bucket.Put(ctx, fmt.Sprint(i), nil)
		s.must(err)
		s.must(totals.Purge(ctx, jetstream.WithPurgeSubject(fmt.Sprint("$KV.totals.", i))))
	}
	s.must(totals.Purge(ctx, jetstream.WithPurgeSubject("$KV.totals.none")))
	files, err := s.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"})
	s.must(err)
	for range 2 { // the library purges the chunks of the replaced object
		_, err = files.PutString(ctx, "firmware", "x")
		s.must(err)
	}
	jobs, err := s.js.Stream(ctx, "JOBS")
	s.must(err)
	s.nextJob()
	claim := nats.Header{"Holdfast-Caller": {"worker", "stranger"}}
	_, err = s.js.Conn().RequestMsgWithContext(ctx, &nats.Msg{Subject: "$JS.API.STREAM.PURGE.JOBS", Header: claim})
	s.must(err)
	s.must(jobs.Purge(ctx)) // removes nothing
	ephemeral, err := jobs.CreateConsumer(ctx, jetstream.ConsumerConfig{})
	s.must(err)
	s.must(jobs.DeleteConsumer(ctx, ephemeral.CachedInfo().Name))
	s.must(jobs.DeleteConsumer(ctx, "work"))
	s.must(s.js.DeleteStream(ctx, "OUT"))

	var out bytes.Buffer
	var list events.List
	s.must(node.PrintEvents(&out, n.MonitorAddr().String(), time.Time{}, true))
	s.must(json.Unmarshal(out.Bytes(), &list))
	var got []string
	for _, e := range list.Events {
		if e.Account == "$G" && e.Severity == "" {
			got = append(got, fmt.Sprint(e.Kind, " ", e.Count, " ", e.Text))
		}
	}
	want := []string{
		`stream_purged 20 purged messages of stream "KV_totals" of account $G at the request of user "worker"`,
		`stream_purged 0 purged all messages of stream "JOBS" of account $G at the request of a client`,
		`consumer_deleted 0 deleted a durable consumer of stream "JOBS" of account $G, "work", at the request of a client`,
		`stream_deleted 0 deleted stream "OUT" of account $G at the request of a client`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEventsGoIntoTheStoreIfTheRecordHasNoPlace(t *testing.T) {
	t.Parallel()
	disk, err := os.MkdirTemp("/var/tmp", "holdfast-events-")
	t.Cleanup(func() { os.RemoveAll(disk) })
	if err != nil || !mounts.IsOnDisk(disk) {
		t.Skip("needs /var/tmp on a disk")
	}
	n := inprocess.New(t, servers.Cluster{Settings: fmt.Sprintf("record_dir = %q", filepath.Join(os.DevNull, "record"))})
	n.Member.Store = disk
	n.Configure()
	n.Start()
	awaitProbe(t, func() error {
		_, err := os.Stat(filepath.Join(disk, "events"))
		return err
	})
	n.Shutdown()
	if err := os.Remove(filepath.Join(disk, "current")); err != nil { // the node must not take the file for a stranger's
		t.Fatal(err)
	}
	n.Start()
	awaitEvents(t, n, "n1 started", "n1 stopped in an orderly way")
}
