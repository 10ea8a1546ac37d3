package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// holdfast runs a command line in this process, and returns its exit code and output.
func holdfast(args ...string) (int, string) {
	var out strings.Builder
	root := newRoot("1.2.3")
	root.SetOut(&out)
	root.SetErr(&out)
	code := execute(root, args)
	return code, out.String()
}

// expect runs a command line, and checks its exit code and that its output has all the texts.
func expect(t *testing.T, line string, wantCode int, texts ...string) {
	t.Helper()
	code, out := holdfast(strings.Fields(line)...)
	if code != wantCode {
		t.Errorf("holdfast %s: exit code %d, want %d\n%s", line, code, wantCode, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("holdfast %s: the output lacks %q:\n%s", line, text, out)
		}
	}
}

func writeFile(t *testing.T, name, content string) string {
	t.Helper()
	if !filepath.IsAbs(name) {
		name = filepath.Join(t.TempDir(), name)
	}
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestSpellingsOfFlags(t *testing.T) {
	file := writeFile(t, "n1.toml", "")
	for _, spelling := range []string{"check --config ", "check --config=", "check -config ", "check -config=", "check -c ", "check -c=", "check -c"} {
		expect(t, spelling+file, 0, "is valid")
	}
	expect(t, "-c "+file+" check", 0, "is valid")
	expect(t, "check --config -help", exitFailed, "open -help")
	expect(t, "check -confg "+file, exitUsage, "unknown flag: --confg")
	expect(t, "--version", 0, "1.2.3\n")
	expect(t, "-v", 0, "1.2.3\n")
	expect(t, "help verify", 0, "Examples:", "--store DIR")
	expect(t, "stats", exitUsage, "Did you mean", "status")
}

func TestCommandsFindTheMonitor(t *testing.T) {
	monitor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write([]byte("asked for " + r.URL.Path))
	}))
	defer monitor.Close()
	address := monitor.Listener.Addr().String()
	// The secret is not this command's business, and its user may be unable to read it.
	file := writeFile(t, "n1.toml", "cluster.secret_file = 'absent'\nmonitor.listen = '"+strings.Replace(address, "127.0.0.1", "0.0.0.0", 1)+"'")
	for _, flags := range []string{"--monitor " + address, "--monitor " + monitor.URL, "--monitor " + monitor.URL + "/healthz", "-c " + file, "-c absent --monitor " + address} {
		expect(t, "status --json "+flags, 0, "asked for /status")
	}
	expect(t, "status --monitor nats://"+address, exitFailed, "http://HOST:PORT")
	expect(t, "status -c "+writeFile(t, "n1.toml", "monitor.listen = '127.0.0.1:0'"), exitFailed, "port 0", "--monitor")
	expect(t, "status -c "+writeFile(t, "n1.toml", "\nmonitor.listen = 'x'"), exitFailed, "n1.toml:2: monitor.listen")
}

func TestMonitorAddressIsCompleted(t *testing.T) {
	for value, want := range map[string]string{
		"8223": "127.0.0.1:8223", "node-2": "node-2:8222", "10.0.0.2/": "10.0.0.2:8222", "fd00::2": "[fd00::2]:8222", "[fd00::2]": "[fd00::2]:8222",
		":8223": ":8223", "[fd00::2]:9": "[fd00::2]:9", "http://proxy": "proxy:80",
	} {
		if got, err := monitorAddress(value); got != want || err != nil {
			t.Errorf("%s gives %s, %v; want %s", value, got, err, want)
		}
	}
}

func TestFileAsAnOperandNamesTheFlag(t *testing.T) {
	expect(t, "check n1.toml", exitUsage, "--config n1.toml")
	expect(t, "run n1.toml", exitUsage, "--config n1.toml")
}

func TestCommandsFindTheStore(t *testing.T) {
	file := writeFile(t, "n1.toml", "store = 'elsewhere'")
	for _, command := range []string{"verify", "inspect", "compact"} {
		expect(t, command+" -c "+file, exitFailed, filepath.Join(filepath.Dir(file), "elsewhere"))
	}
}
