package clients

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

func apiError(code int) []byte {
	return fmt.Appendf(nil, `{"error":{"code":503,"err_code":%d,"description":"error %[1]d from the test"}}`, code)
}

// intercept subscribes to the sample's publishes. The stream does not exist yet, so only the test responds to them.
func (s *site) intercept(t *testing.T) *nats.Subscription {
	publishes, err := s.nc.SubscribeSync("orders.new")
	must(t, err)
	t.Cleanup(func() { _ = publishes.Unsubscribe() }) // the test may have done it
	must(t, s.nc.Flush())
	return publishes
}

func nextPublish(t *testing.T, publishes *nats.Subscription, p *program) (publish *nats.Msg) {
	t.Helper()
	p.await("a publish", func() (err error) {
		publish, err = publishes.NextMsg(0)
		return err
	})
	return publish
}

// checkSample gives a sample's publish each temporary error. The last is 10008, although the message is stored.
// The sample must go on, and the stream must hold the message once.
func (s *site) checkSample(t *testing.T, sample starter, l login) {
	publishes := s.intercept(t)
	p := sample(t, l)
	for _, code := range []int{10023, 10167} {
		must(t, nextPublish(t, publishes, p).Respond(apiError(code)))
	}
	publish := nextPublish(t, publishes, p)
	must(t, publishes.Unsubscribe())
	stream := s.createOrders(t)
	_, err := s.js.PublishMsg(t.Context(), &nats.Msg{Subject: publish.Subject, Header: publish.Header, Data: publish.Data})
	must(t, err)
	must(t, publish.Respond(apiError(10008)))

	out := p.succeeds()
	if !strings.Contains(out, "stored as 1\n") || !strings.Contains(out, "received eggs\n") {
		t.Errorf("the sample prints\n%s", out)
	}
	wantMessages(t, stream, "orders.new eggs")
	consumer, err := stream.Consumer(t.Context(), "sample")
	must(t, err)
	acknowledged := consumer.CachedInfo().AckFloor.Stream
	if acknowledged != 1 {
		t.Errorf("the consumer is acknowledged up to %d, want 1", acknowledged)
	}
}

// checkSampleGivesUp refuses a sample's publish for good. A retry would end in a timeout, with another error.
func (s *site) checkSampleGivesUp(t *testing.T, sample starter) {
	publishes := s.intercept(t)
	p := sample(t, s.login(t, "app"))
	must(t, nextPublish(t, publishes, p).Respond(apiError(10054)))
	p.fails("error 10054 from the test")
}

// checkLibrary runs the manual's sample for a library, and the program in testdata that uses a bucket with it.
func (s *site) checkLibrary(t *testing.T, sample, keys starter, want refusals) {
	t.Run("Sample", func(t *testing.T) { s.checkSample(t, sample, s.login(t, "app")) })
	t.Run("SampleGivesUp", func(t *testing.T) { s.checkSampleGivesUp(t, sample) })
	s.checkLogins(t, "app", want, keys, func(t *testing.T, l login) {
		bucket := s.createSettings(t)
		keys(t, l).succeeds()
		wantMode(t, bucket, "boost")
	})
}

func buildGo(t *testing.T, source string) starter {
	program := filepath.Join(t.TempDir(), "sample")
	must(t, servers.Build(t.Context(), "", program, source))
	return command(program)
}

func TestTheGoSampleWorks(t *testing.T) {
	tier.Long(t)
	s := secureSite()
	sample := buildGo(t, "holdfast/examples/orders")
	t.Run("SampleGivesUp", func(t *testing.T) { s.checkSampleGivesUp(t, sample) })
	want := refusals{wrongPassword: "Authorization Violation", unknownAuthority: "unknown authority"}
	s.checkLogins(t, "app", want, sample, func(t *testing.T, l login) { s.checkSample(t, sample, l) })
}

// copyToDisk returns a copy of a file outside /dev/shm, because Deno's --allow-read does not cover /dev.
func copyToDisk(t *testing.T, path string) string {
	copied, err := os.CreateTemp("/tmp", "holdfast-")
	must(t, err)
	t.Cleanup(func() { must(t, os.Remove(copied.Name())) })
	_, err = copied.WriteString(read(t, path))
	must(t, errors.Join(err, copied.Close()))
	return copied.Name()
}

func checkJavaScript(t *testing.T, want refusals, runtime ...string) {
	project := npmProject(t, "testdata/javascript", "sample")
	run := func(script string) starter {
		return func(t *testing.T, l login) *program {
			l.authority = copyToDisk(t, l.authority)
			return start(t, l.variables(), append(slices.Clone(runtime), script)...)
		}
	}
	must(t, os.CopyFS(project, os.DirFS(root+"examples/javascript"))) // a script finds its modules beside itself
	secureSite().checkLibrary(t, run(filepath.Join(project, "orders.mjs")), run(filepath.Join(project, "keys.mjs")), want)
}

func TestTheJavaScriptSampleWorks(t *testing.T) {
	tier.Long(t)
	want := refusals{wrongPassword: "Authorization Violation", unknownAuthority: "unable to verify the first certificate"}
	checkJavaScript(t, want, tier.Program(t, "node"))
}

func deno(t *testing.T) string {
	t.Setenv("DENO_DIR", t.TempDir())
	t.Setenv("DENO_NO_UPDATE_CHECK", "1")
	return tier.Program(t, "deno", root+".tools/conda/bin/deno")
}

func TestTheJavaScriptSampleWorksOnDeno(t *testing.T) {
	tier.Long(t)
	want := refusals{wrongPassword: "Authorization Violation", unknownAuthority: "UnknownIssuer|unable to verify"}
	checkJavaScript(t, want, deno(t), "run", "--allow-env", "--allow-net", "--allow-read")
}

// The sample uses Deno's imitation of the TLS of Node.js, which overlooks a date that rustls cannot parse. Deno's own
// TLS is as strict as that of most programs in Rust. The console's port has the same certificate as the clients' port.
func TestRustlsAcceptsTheCertificates(t *testing.T) {
	tier.Long(t)
	runtime, s := deno(t), secureSite()
	whoAmI := func(t *testing.T, l login) *program {
		return start(t, l.variables(), runtime, "run", "--allow-env", "--allow-net", "--cert", l.authority,
			"testdata/javascript/user.mjs", s.consoleURL())
	}
	s.checkLogins(t, "app", refusals{wrongPassword: "status 401", unknownAuthority: "UnknownIssuer"}, whoAmI, func(t *testing.T, l login) {
		out := whoAmI(t, l).succeeds()
		if out != "app\n" {
			t.Errorf("Deno prints %q", out)
		}
	})
}

// Neither Debian nor conda-forge has nats.py. So this test is skipped even where tools are required.
func TestThePythonSampleWorks(t *testing.T) {
	tier.Long(t)
	err := exec.Command("python3", "-c", "import nats").Run()
	if err != nil {
		t.Skipf("NOT TESTED without nats.py; run pip install nats-py: %v", err)
	}
	sample := root + "examples/python/orders.py"
	want := refusals{wrongPassword: "Authorization Violation", unknownAuthority: "CERTIFICATE_VERIFY_FAILED"}
	secureSite().checkLibrary(t, command("python3", sample), command("python3", "testdata/python/keys.py"), want)
}

func TestTheAtomicExampleWorks(t *testing.T) {
	tier.Long(t)
	s := secureSite()
	out := buildGo(t, "holdfast/examples/atomic")(t, s.login(t, "admin")).succeeds()
	s.deleteAfter(t, "DEPOSITS")
	s.deleteAfter(t, "KV_balances")
	if out != "the balance of alice is 10, and the deposit is message 1 of DEPOSITS\n" {
		t.Errorf("the example prints\n%s", out)
	}
}

func TestTheSteadyExampleWorks(t *testing.T) {
	tier.Long(t)
	s := secureSite()
	p := buildGo(t, "holdfast/examples/steady")(t, s.login(t, "admin"))
	// It publishes the second message after it has read the first.
	p.await("the second message", func() error {
		stream, err := s.js.Stream(t.Context(), "STEADY")
		if err == nil {
			_, err = stream.GetMsg(t.Context(), 2)
		}
		return err
	})
	s.deleteAfter(t, "STEADY")
	must(t, p.command.Process.Signal(os.Interrupt))
	p.succeeds()
}
