package cli

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"
	"github.com/spf13/cobra"
)

// pipeWith returns the path of a pipe, whose text can be read only once.
func pipeWith(t *testing.T, text string) string {
	r, w, err := os.Pipe()
	equal(t, "the pipe", err, nil)
	t.Cleanup(func() { r.Close() })
	sure(w.WriteString(text))
	w.Close()
	return fmt.Sprintf("/dev/fd/%d", r.Fd())
}

func TestAKeyMayComeFromAPipe(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	key := strings.Repeat("right", 8)
	e.write("key", key)
	e.configure("archive.dir = 'archive'\nstore_key_file = 'key'\n")
	e.start()
	e.fill(0)
	awaitText(t, outputOf("status -c "+e.file), "archive (dir): up to ")
	e.node.Shutdown()
	run := func(command string, code int, words ...string) {
		t.Helper()
		expect(t, command+" -c "+e.file+" --key-file "+pipeWith(t, key), code, words...)
	}
	run("verify", 0)
	run("check", 0)

	equal(t, "the wipe", os.RemoveAll(e.path("data")), nil)
	run("check", 0)
	key = strings.Repeat("wrong", 8)
	run("check", exitFailed, "its archive is encrypted with another key")
	key = contentOf(e.path("key"))
	run("restore --check --archive "+e.path("archive"), 0)
	run("restore --archive "+e.path("archive"), 0)
	run("verify", 0)
}

func TestALoginMayComeFromAPipe(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // only for its certificate
	web.Close()
	certificate := filepath.Join(t.TempDir(), "certificate.pem")
	writeFile(t, certificate, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})))
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: sure(x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey))})
	user := sure(nkeys.CreateUser())
	seed := string(sure(user.Seed()))

	for name, as := range map[string]login{
		"--creds":     {credentials: pipeWith(t, "-----BEGIN NATS USER JWT-----\na.b.c\n------END NATS USER JWT------\n"+seed+"\n")},
		"--from-nkey": {nkey: pipeWith(t, seed)},
		"--tlskey":    {certificate: certificate, key: pipeWith(t, string(key))},
	} {
		options := &server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, AlwaysEnableNonce: true}
		options.TLSConfig, options.TLSTimeout = web.TLS.Clone(), 30
		if as.nkey != "" {
			options.Nkeys = []*server.NkeyUser{{Nkey: sure(user.PublicKey())}}
		}
		s := sure(server.NewServer(options))
		s.Start()
		t.Cleanup(s.Shutdown)
		equal(t, "the server is ready", s.ReadyForConnections(time.Minute), true)
		as.authority = certificate
		conn, err := as.connect(&cobra.Command{}, s.ClientURL())
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		conn.Close()
		if as.credentials != "" { // this server also admits a client without a token
			equal(t, "the token at a reconnection", sure(conn.Opts.UserJWT()), "a.b.c")
		}
	}
}
