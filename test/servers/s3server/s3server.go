// Package s3server runs MinIO and SeaweedFS for tests, on loopback. Neither reports its use or looks for updates.
package s3server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/internal/host/ports"
	"holdfast/test/servers"
	"holdfast/test/testcert"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// Bucket exists on every server.
const Bucket = "backups"

const (
	region     = "us-east-1"
	rootKey    = "holdfast-root"
	rootSecret = "holdfast-root-secret"
)

// Server is a running server, which ends with its test.
type Server struct {
	Endpoint string
	CA       string      // the file of its authority; empty without TLS
	RootKeys string      // a credentials file with all rights
	Root     *minio.Core // a client with these keys
	// Transport trusts the server.
	Transport *http.Transport

	t       *testing.T
	dir     string
	command []string
	env     []string
	process *servers.Process
}

// MinIO starts a MinIO with TLS and an authority of its own.
func MinIO(t *testing.T) *Server {
	t.Helper()
	s, address := newServer(t), servers.Address(t)
	host, _, _ := net.SplitHostPort(address)
	authority := testcert.NewAuthority(t)
	authority.Addresses = []net.IP{net.ParseIP(host)}
	authority.Files.Cert, authority.Files.Key = filepath.Join(s.dir, "public.crt"), filepath.Join(s.dir, "private.key")
	authority.Issue(2, 1)
	s.Endpoint, s.CA = "https://"+address, authority.Files.CA
	s.command = []string{program(t, "minio"), "server", "--quiet", "--address", address, "--certs-dir", s.dir, t.TempDir()}
	s.env = minioEnvironment()
	s.begin()
	return s
}

func minioEnvironment() []string {
	return []string{"MINIO_ROOT_USER=" + rootKey, "MINIO_ROOT_PASSWORD=" + rootSecret, "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_BROWSER=off"}
}

// KeysFile is the name of the credentials file with all rights.
const KeysFile = "root.credentials"

// RunMinIO starts a MinIO without TLS for a program that is no test, and waits until it has the bucket. It writes its
// data and KeysFile into a new directory. The caller must kill the process, also after an error.
func RunMinIO(ctx context.Context, directory, address string) (*servers.Process, error) {
	path, err := exec.LookPath("minio")
	if err != nil {
		path = ToolPath("minio")
	}
	keys := keysText(credentials.Value{AccessKeyID: rootKey, SecretAccessKey: rootSecret})
	if err := errors.Join(os.Mkdir(directory, 0o755), os.WriteFile(filepath.Join(directory, KeysFile), []byte(keys), 0o600)); err != nil {
		return nil, err
	}
	command := exec.Command(path, "server", "--quiet", "--address", address, filepath.Join(directory, "data"))
	command.Env = append(minioEnvironment(), "HOME="+directory)
	process, err := servers.Here().StartCommand(command, filepath.Join(directory, "log"), nil)
	if err != nil {
		return nil, fmt.Errorf("%w; `make tools` gets MinIO", err)
	}
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(rootKey, rootSecret, ""), Region: region, MaxRetries: 1})
	if err != nil {
		return process, err
	}
	return process, servers.Await(ctx, servers.Timeout, 50*time.Millisecond, func() error { return makeBucket(ctx, client) })
}

func makeBucket(ctx context.Context, client *minio.Client) error {
	exists, err := client.BucketExists(ctx, Bucket)
	if err != nil || exists {
		return err
	}
	return client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
}

// SeaweedFS starts a SeaweedFS without TLS.
func SeaweedFS(t *testing.T) *Server {
	t.Helper()
	s := newServer(t)
	host, _, _ := net.SplitHostPort(servers.Address(t))
	identities := s.write("s3.json", fmt.Sprintf(
		`{"identities": [{"name": "root", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin", "Read", "List", "Write"]}]}`, rootKey, rootSecret))
	s.command = []string{
		program(t, "weed"), "server", "-dir=" + t.TempDir(), "-ip=" + host, "-ip.bind=" + host, "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0", "-filer", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=" + identities, "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	var taken []net.Listener
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		var listener net.Listener
		wait.For(t, servers.Timeout, "a free port", func() (err error) {
			_, port, _ := net.SplitHostPort(servers.Address(t))
			listener, err = ports.Listen(net.JoinHostPort(host, port))
			return err
		})
		taken = append(taken, listener)
		port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
		s.command = append(s.command, "-"+flag+"="+port)
		if part, ok := strings.CutSuffix(flag, ".port.grpc"); ok { // no flag moves these sockets
			t.Cleanup(func() { os.Remove("/tmp/seaweedfs-" + part + "-grpc-" + port + ".sock") })
		}
		s.Endpoint = "http://" + listener.Addr().String()
	}
	for _, listener := range taken {
		listener.Close()
	}
	s.begin()
	return s
}

// ToolPath is where `make tools` puts a server's program.
func ToolPath(name string) string {
	return filepath.Join(servers.ModuleRoot(), ".tools", "s3", "bin", name)
}

func program(t *testing.T, name string) string {
	t.Helper()
	return tier.Program(t, name, ToolPath(name))
}

func newServer(t *testing.T) *Server {
	s := &Server{t: t, dir: t.TempDir()}
	s.RootKeys = s.writeKeys(KeysFile, credentials.Value{AccessKeyID: rootKey, SecretAccessKey: rootSecret})
	return s
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *Server) write(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *Server) writeKeys(name string, keys credentials.Value) string {
	return s.write(name, keysText(keys))
}

func keysText(keys credentials.Value) string {
	text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", keys.AccessKeyID, keys.SecretAccessKey)
	if keys.SessionToken != "" {
		text += "aws_session_token = " + keys.SessionToken + "\n"
	}
	return text
}

// begin starts the server for the first time, and creates the bucket.
func (s *Server) begin() {
	s.t.Helper()
	s.Transport = new(http.Transport)
	if s.CA != "" {
		s.Transport.TLSClientConfig = testcert.Trusting(s.t, s.CA)
	}
	_, address, _ := strings.Cut(s.Endpoint, "://")
	var err error
	s.Root, err = minio.NewCore(address, &minio.Options{
		Creds: credentials.NewStaticV4(rootKey, rootSecret, ""), Secure: s.CA != "", Transport: s.Transport, Region: region, MaxRetries: 1,
	})
	s.must(err)
	s.t.Cleanup(func() {
		s.Kill()
		if s.t.Failed() {
			log, _ := os.ReadFile(filepath.Join(s.dir, "log"))
			s.t.Logf("the end of the log of %s:\n%s", s.command[0], log[max(len(log)-2000, 0):])
		}
	})
	s.Start()
}

// Start runs the server, also after Kill, and waits until it has the bucket.
func (s *Server) Start() {
	s.t.Helper()
	command := exec.Command(s.command[0], s.command[1:]...)
	command.Dir, command.Env = s.dir, append(s.env, "HOME="+s.dir)
	var err error
	s.process, err = servers.Here().StartCommand(command, filepath.Join(s.dir, "log"), nil)
	s.must(err)
	wait.For(s.t, servers.Timeout, "the bucket", func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), servers.Timeout)
		defer cancel()
		return makeBucket(ctx, s.Root.Client)
	})
}

// Kill ends the server as a crash would.
func (s *Server) Kill() {
	if s.process.Running() {
		s.process.Kill()
	}
}

// KeysFor returns a credentials file with keys that have only the rights of a policy. It needs MinIO.
func (s *Server) KeysFor(name, policy string) string {
	s.t.Helper()
	role := credentials.STSAssumeRole{
		Client: &http.Client{Transport: s.Transport}, STSEndpoint: s.Endpoint,
		Options: credentials.STSAssumeRoleOptions{AccessKey: rootKey, SecretKey: rootSecret, Policy: policy},
	}
	var keys credentials.Value
	wait.For(s.t, servers.Timeout, "keys for a policy", func() (err error) { // MinIO loads its users after its buckets
		keys, err = role.Retrieve()
		return err
	})
	return s.writeKeys(name, keys)
}
