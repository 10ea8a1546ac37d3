package integration

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/config"
	"holdfast/node/offline"
	"holdfast/test/servers/s3server"
	"holdfast/test/tier"
)

const (
	bucketURL = "s3://backups/edge-1"
	putPolicy = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:PutObject"], "Resource": ["arn:aws:s3:::backups/edge-1/*"]}]}`
)

func textOf(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

// bucketObjects returns the content of all objects by their names.
func bucketObjects(t *testing.T, s *s3server.Server) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for object := range s.Root.ListObjectsIter(t.Context(), s3server.Bucket, minio.ListObjectsOptions{Recursive: true}) {
		must(t, object.Err)
		body, _, _, err := s.Root.GetObject(t.Context(), s3server.Bucket, object.Key, minio.GetObjectOptions{})
		must(t, err)
		content, err := io.ReadAll(body)
		must(t, err)
		body.Close()
		all[object.Key] = string(content)
	}
	return all
}

// awaitNames causes changes until the names of the bucket's objects, one a line, meet a condition.
func awaitNames(t *testing.T, s *s3server.Server, what string, change func(), holds func(names string) bool) {
	t.Helper()
	eventually(t, readyLimit, what, func() error {
		change()
		var names strings.Builder
		for object := range s.Root.ListObjectsIter(t.Context(), s3server.Bucket, minio.ListObjectsOptions{Recursive: true}) {
			must(t, object.Err)
			fmt.Fprintln(&names, object.Key)
		}
		if !holds(names.String()) {
			return fmt.Errorf("the bucket has\n%s", &names)
		}
		return nil
	})
}

type archiveStatus struct {
	Index uint64
	Lag   int `json:"lag_seconds"`
	Error string
}

// awaitArchive waits until the node's status shows such an archive.
func (n *node) awaitArchive(t *testing.T, what string, holds func(archiveStatus) bool) {
	t.Helper()
	eventually(t, readyLimit, what, func() error {
		var status struct{ Archives []archiveStatus }
		if err := n.member().Get("/status", &status); err != nil || len(status.Archives) != 1 || !holds(status.Archives[0]) {
			return fmt.Errorf("%s has %+v, %v", n.name, status, err)
		}
		return nil
	})
}

// awaitArchived waits until the bucket has all that the leader has applied.
func (n *node) awaitArchived(t *testing.T) {
	t.Helper()
	applied := n.freshStatus(t).Applied
	n.awaitArchive(t, "the archive lacks entries", func(s archiveStatus) bool { return s.Index >= applied && s.Error == "" })
}

// The site's keys have only s3:PutObject at first, and then the policy of docs/operate/archive.md.
func TestASiteReturnsFromItsBucket(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	server, dir := s3server.MinIO(t), t.TempDir()
	_, policy, _ := strings.Cut(textOf(t, "../../docs/operate/archive.md"), "```json\n")
	policy, _, _ = strings.Cut(policy, "```")
	wantWords(t, policy, "s3:PutObject") // an empty policy would give all rights
	//lint:ignore SA1019 sites have such keys
	identity, err := age.GenerateX25519Identity()
	must(t, err)
	file := func(name, text string) string {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	access := func(keys string) string {
		return fmt.Sprintf("\n[archive]\ncredentials_file = %q\nendpoint = %q\nca = %q\npath_style = true\n", keys, server.Endpoint, server.CA)
	}
	writing := fmt.Sprintf("url = %q\ninterval = \"100ms\"\nkeep = \"1s\"\nmax_bytes_per_second = 100000\n", bucketURL)
	encrypted := fmt.Sprintf("store_key_file = %q\n", file("store.key", secretOf("store")))
	recipients := fmt.Sprintf("backup_recipients_file = %q\n", file("recipients", identity.Recipient().String()))
	secret, vault := file("identity", identity.String()), file("vault.toml", access(server.RootKeys))
	keys := filepath.Join(dir, "s3.credentials")
	site := func(size int, settings, tables string) *cluster {
		c := newCluster(t, size)
		for _, n := range c.nodes {
			n.settings = settings
		}
		return c.configureAll(t, "", tables)
	}

	wantWords(t, site(1, encrypted, access(keys)+writing).nodes[0].command(t, exitFailed, "check"), "in plain text; set backup_recipients_file")
	old := site(3, encrypted+recipients, access(keys)+writing)
	wantWords(t, old.nodes[0].command(t, 0, "check"), "archive.url cannot be written", keys)
	first := old.startFormed(t)
	first.wantStatusText(t, "archive.credentials_file", true)
	file("s3.credentials", textOf(t, server.KeysFor("put", putPolicy)))
	client := newClient(t, old.others(first)[0])
	_, err = client.js.CreateStream(client.ctx, jetstream.StreamConfig{Name: "MARKED_STREAM", Subjects: []string{"s"}})
	must(t, err)
	var sent []string
	publish := func() {
		for range 10 {
			sent = append(sent, "MARKED_PAYLOAD"+randomWord())
			_, err := client.insist("s", sent[len(sent)-1])
			must(t, err)
		}
	}
	publish()
	first.awaitArchived(t)
	publish()
	first.kill(t)
	publish()
	first.start(t)
	leader := old.waitFormed(t)
	leader.awaitArchived(t)

	file("s3.credentials", textOf(t, server.KeysFor("manual", policy)))
	server.Kill()
	publish()
	leader.awaitArchive(t, "the status shows no lag", func(s archiveStatus) bool { return s.Lag > 0 && strings.Contains(s.Error, "connection refused") })
	publish()
	server.Start()
	leader = old.waitFormed(t)
	leader.awaitArchived(t)
	// prune counts at most half of its keep between two bases, so it spares the newest three.
	awaitNames(t, server, "three later bases", publish, func(names string) bool { return strings.Count(names, "/base-") >= 3 })
	publish()
	leader.awaitArchived(t)
	for _, n := range old.nodes {
		n.kill(t)
	}

	reading := []string{"restore", "--archive", bucketURL, "-c", old.nodes[0].path("holdfast.toml")}
	wantWords(t, mustPipe(t, append(reading, "--list")...), old.name)
	mustPipe(t, append(reading, "--check", "--identity", secret)...)
	wantFailure(t, "--identity", nil, append(reading, "--check")...)
	wantFailure(t, `unknown key "regoin"`, nil, "restore", "--archive", bucketURL, "--list", "-c", file("typo.toml", access(keys)+"regoin = \"x\"\n"))
	wantFailure(t, "check the rights of the keys", nil, "prune", "--archive", bucketURL, "--keep", "1ms", "-c", file("site.toml", access(keys)))
	before := bucketObjects(t, server)
	mustPipe(t, "prune", "--archive", bucketURL, "--keep", "1ms", "-c", vault)
	pruned := bucketObjects(t, server)
	check(t, "prune has removed objects", len(pruned) < len(before), true)
	for name, content := range before {
		isManifest := strings.Contains(name, "/base-") || strings.Contains(name, "/start-")
		check(t, name+" is encrypted", strings.HasPrefix(content, "age-encryption.org"), !isManifest)
		check(t, "markers in "+name, len(readableMarkers([]byte(content))), 0)
	}
	restored := site(1, "", access(keys)+writing)
	restored.nodes[0].command(t, 0, "restore", "--archive", bucketURL, "--identity", secret)
	deployed := site(1, "", "") // as by deploy --restore, which leaves the keys on the workstation
	source := offline.Archive{Place: bucketURL, IdentityFile: secret}
	source.Access = &config.Archive{CredentialsFile: keys, Endpoint: server.Endpoint, CA: server.CA, PathStyle: true}
	deployed.nodes[0].restore(t, "-", sentFrom(t, source.Prepare))
	for _, c := range []*cluster{restored.configureAll(t, "", ""), deployed} {
		client = newClient(t, c.startFormed(t))
		stream, err := client.js.Stream(client.ctx, "MARKED_STREAM")
		must(t, err)
		stored := client.readAll(stream)
		check(t, "messages", len(stored), len(sent))
		for i, payload := range sent {
			check(t, fmt.Sprint("message ", i+1), stored[uint64(i+1)], payload)
		}
	}

	// An emptied cluster of the same name may delete, and prunes its own objects only.
	emptied := newCluster(t, 1)
	emptied.name = old.name
	successor := emptied.configureAll(t, "", access(server.RootKeys)+writing).startFormed(t)
	client = newClient(t, successor)
	_, err = client.js.CreateStream(client.ctx, jetstream.StreamConfig{Name: "NEW", Subjects: []string{"s"}})
	must(t, err)
	successor.awaitArchived(t)
	own := bucketObjects(t, server)
	maps.DeleteFunc(own, func(name, _ string) bool { return pruned[name] != "" || !strings.Contains(name, "/start-") })
	check(t, "first bases of the successor", len(own), 1)
	for base := range own {
		awaitNames(t, server, "the successor's pruning", func() { client.mustPublish("s", "later") },
			func(names string) bool { return !strings.Contains(names, base) })
	}
	successor.kill(t)
	after := bucketObjects(t, server)
	for name, content := range pruned {
		check(t, name+" is unchanged", after[name] == content, true)
	}
	wantFailure(t, "--chain", nil, "restore", "--archive", bucketURL, "--identity", secret, "-c", site(1, "", access(keys)+writing).nodes[0].path("holdfast.toml"))
}
