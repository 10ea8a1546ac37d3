package cli

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// visitor is a client with a login and a copy of ca.pem.
type visitor struct{ login, password, authorities string }

// visitor copies the present files of a user, as its client would get them.
func (s *secureSite) visitor(user, login string) visitor {
	password := contentOf(filepath.Join(s.dir, site.ClientsDir, user+".password"))
	return visitor{login, strings.TrimSpace(password), contentOf(filepath.Join(s.dir, site.AuthorityFile))}
}

func (v visitor) security() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(v.authorities))
	return &tls.Config{RootCAs: roots}
}

// ports are those of a site's first member.
type ports struct {
	*secureSite
	mqtt string
}

// withMQTT opens the port of the manual, with the path that the files have in this test.
func (s *secureSite) withMQTT() ports {
	clients := netip.MustParseAddrPort(sure(config.Peek(s.config(1))).NATS.Listen) // the member has its host to itself
	p, own := ports{s, netip.AddrPortFrom(clients.Addr(), clients.Port()+1).String()}, filepath.Dir(s.config(1))
	s.append(filepath.Join(s.dir, site.NATSFile), fmt.Sprintf("mqtt { listen: %q, tls { cert_file: %q, key_file: %q } }\n",
		p.mqtt, filepath.Join(own, site.CertFile), filepath.Join(own, site.KeyFile)))
	return p
}

func (p ports) dialNATS(v visitor, options ...nats.Option) (*nats.Conn, error) {
	nc, err := nats.Connect(p.clientURLs()[0], append(options, nats.Secure(v.security()), nats.UserInfo(v.login, v.password),
		nats.Timeout(generous), nats.NoReconnect(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))...)
	p.t.Cleanup(nc.Close)
	return nc, err
}

// post publishes the same message over HTTP, with the same Idempotency-Key.
func (p ports) post(v visitor) error {
	address := sure(config.Peek(p.config(1))).HTTP.Listen
	request := sure(http.NewRequest(http.MethodPost, "https://"+address+"/v1/publish/readings.http", strings.NewReader("posted")))
	request.SetBasicAuth(v.login, v.password)
	request.Header.Set("Idempotency-Key", "once")
	response, err := (&http.Transport{TLSClientConfig: v.security(), DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s: %s", response.Status, sure(io.ReadAll(response.Body)))
	}
	return nil
}

func retain(c *mqttclient.Conn, topic string) error {
	return c.Publish(mqttclient.Retained(1, topic, "retained"))
}

func (p ports) dialMQTT(v visitor) (*mqttclient.Conn, error) {
	c, err := mqttclient.Dial(p.mqtt, mqttclient.Options{User: v.login, Password: v.password, Dial: func(address string) (net.Conn, error) {
		return tls.Dial("tcp", address, v.security())
	}})
	if err == nil {
		p.t.Cleanup(c.Close)
	}
	return c, err
}

// tryAll connects to each port anew.
func (p ports) tryAll(v visitor) map[string]error {
	_, overNATS := p.dialNATS(v)
	_, overMQTT := p.dialMQTT(v)
	return map[string]error{"NATS": overNATS, "HTTP": p.post(v), "MQTT": overMQTT}
}

func (p ports) admit(when string, visitors ...visitor) {
	p.t.Helper()
	for i, v := range visitors {
		for port, err := range p.tryAll(v) {
			if err != nil {
				p.t.Errorf("%s, client %d (%s) fails over %s: %v", when, i, v.login, port, err)
			}
		}
	}
}

// refuse expects on each port an error with one of the texts.
func (p ports) refuse(when string, v visitor, reasons ...string) {
	p.t.Helper()
	for port, err := range p.tryAll(v) {
		text := fmt.Sprint(err)
		for _, reason := range reasons {
			text = strings.ReplaceAll(text, reason, "")
		}
		if text == fmt.Sprint(err) {
			p.t.Errorf("%s, %s over %s gets the error %v; want one of %q", when, v.login, port, err, reasons)
		}
	}
}

// follow returns a function that runs the next commands of a recipe in a page. It prepares and reloads
// in place of deploy, and returns the output.
func (s *secureSite) follow(page, recipe string) (next func(commands int) string) {
	var lines []string
	for _, block := range recipes(page, "sh") {
		block = strings.TrimSpace(block)
		if strings.HasPrefix(block, recipe) {
			lines = append(lines, strings.Split(block, "\n")...)
		}
	}
	return func(commands int) (printed string) {
		s.t.Helper()
		for _, line := range lines[:commands] {
			line, _, _ = strings.Cut(line, "#")
			words := strings.Fields(strings.Replace(line, "deploy", "prepare", 1))[1:]
			code, out := holdfast(append(words, "--dir", s.dir)...)
			if code != 0 {
				s.t.Fatalf("%s: %s", line, out)
			}
			printed += out
			if words[0] == "prepare" {
				s.reload()
			}
		}
		lines = lines[commands:]
		return printed
	}
}

func TestAPasswordChangesAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	p := newSecureSite(t, 1).withMQTT()
	p.append(p.shared(), "\n[[stream]]\nname = 'READINGS'\nsubjects = ['readings.>']\n")
	p.addUser("billing --publish readings.> --read READINGS")
	p.addUser("other --read READINGS")
	p.start("READINGS")
	admin := p.connect("admin")
	sure(p.connect("billing").js.CreateConsumer(t.Context(), "READINGS", jetstream.ConsumerConfig{Durable: "own"}))
	sure(p.connect("other").js.CreateConsumer(t.Context(), "READINGS", jetstream.ConsumerConfig{Durable: "foreign"}))
	wrongLogin := []string{"Authorization Violation", "401", "reason code 0x87"}

	old := p.visitor("billing", "billing")
	for _, login := range []string{"billing.2", "billing.3"} {
		oldConn, oldDevice := sure(p.dialNATS(old)), sure(p.dialMQTT(old))
		next := p.follow("users.md", "holdfast user password")
		printed := next(2)
		fresh := p.visitor("billing", login)
		equal(t, "the login and the password are printed", strings.Contains(printed, login+"\n") && strings.Contains(printed, fresh.password), true)
		p.admit("with two passwords", old, fresh)
		p.refuse("with two passwords", visitor{login, old.password, old.authorities}, wrongLogin...)
		if err := errors.Join(oldConn.FlushTimeout(generous), retain(oldDevice, "readings/"+login[len(login)-1:])); err != nil {
			t.Fatalf("a connection with the old password has ended early: %v", err)
		}

		changed, freshDevice := p.connect("billing", nats.NoReconnect()), sure(p.dialMQTT(fresh))
		equal(t, "the login of the context", changed.Opts.User, login)
		changed.store("readings.new", login)
		sure(sure(changed.js.Consumer(t.Context(), "READINGS", "own")).Next())
		if err := changed.js.DeleteConsumer(t.Context(), "READINGS", "foreign"); !strings.Contains(fmt.Sprint(err), "403") {
			t.Errorf("%s deletes the consumer of another user: %v", login, err)
		}
		changed.mayNotPublish(t, "orders.new")

		next(2)
		wait.For(t, generous, "the connection with the old password ends", func() error {
			if !oldConn.IsClosed() {
				return errors.New("it is open")
			}
			return nil
		})
		if err := retain(oldDevice, "readings/late"); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the MQTT connection with the old password is still open: %v", err)
		}
		p.refuse("at the end", old, wrongLogin...)
		p.admit("at the end", fresh, p.visitor("billing", "billing"))
		changed.store("readings.new", "still connected")
		if err := retain(freshDevice, "readings/marker"); err != nil {
			t.Fatal(err)
		}
		old = fresh
	}
	reader := sure(p.dialMQTT(p.visitor("admin", "admin")))
	for _, topic := range []string{"readings/marker", "readings/2", "readings/3"} {
		equal(t, "subscribing", reader.Subscribe(1, topic), nil)
		equal(t, "the retained message", mqttclient.Text(sure(reader.Receive())), topic+" retained")
	}
	equal(t, "the messages with one Idempotency-Key", strings.Count(messagesOf(t, admin.js, "READINGS")(), "posted"), 1)
}

func TestAPasswordChangeEditsOnlyItsKeys(t *testing.T) {
	t.Parallel()
	hash := passwordHash.FindString(contentOf(newSecureSite(t, 1).shared()))
	for before, after := range map[string]string{
		"[[user]]\r\n  name = 'u'\r\n  password_hash='H' # ours\r\n": "[[user]]\r\n  name = 'u'\r\n  password_hash = \"H\"\r\n  password_version = 3 # ours\r\n",
		"user = [{ password_hash = 'H', name = 'u' }]":               "user = [{ password_hash = \"H\", password_version = 3, name = 'u' }]",
	} {
		users := writeFile(t, "users.toml", strings.Replace(before, "H", hash, 1))
		file := writeFile(t, filepath.Join(filepath.Dir(users), "n1.toml"), "include = ['users.toml']\n")
		for range 2 {
			expect(t, "user password u -c "+file, 0, "--finish --config")
			expect(t, "check -c "+file, 0, "still accepts its old password")
			expect(t, "user password u --finish -c "+file, 0, users)
		}
		equal(t, "the file", passwordHash.ReplaceAllString(contentOf(users), "H"), after)
	}
}

func TestARefusedPasswordChangeChangesNoFile(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	expect(t, "user password admin --dir "+s.dir, 0)
	s.append(s.shared(), fmt.Sprintf("\n[[user]]\nname = 'twin'\nadmin = true\npassword_hash = %q\n", passwordHash.FindString(contentOf(s.shared()))))
	writeFile(t, filepath.Join(s.dir, site.NATSFile), "system_account: SYS\naccounts { APP {jetstream: enabled, users: [{user: sys.2, password: o}]}, SYS {} }\n")
	contents := func() string {
		return contentOf(s.shared()) + contentOf(filepath.Join(s.dir, site.ClientsDir, "sys.json"))
	}
	before := contents()
	for arguments, reason := range map[string]string{
		"nobody":       "no [[user]] named nobody",
		"admin":        "has two passwords already",
		"sys --finish": "has only one password",
		"sys":          "has a user sys.2 too",
		"twin":         "stands 2 times",
	} {
		expect(t, "user password --dir "+s.dir+" "+arguments, exitFailed, reason)
		equal(t, "the files after "+arguments, contents(), before)
	}
	for edit, reason := range map[string]string{"": "needs a password_version", "password_version = 1001": "from 1 to 1000"} {
		file := writeFile(t, "n1.toml", fmt.Sprintf("[[user]]\nname = 'u'\npassword_hash = %q\nprevious_password_hash = %[1]q\n%s", passwordHash.FindString(before), edit))
		expect(t, "check -c "+file, exitFailed, reason)
	}
}

func TestAPasswordChangesInAFileThatAllMembersInclude(t *testing.T) {
	t.Parallel()
	dir, hash := t.TempDir(), passwordHash.FindString(contentOf(newSecureSite(t, 1).shared()))
	expect(t, "init --open n1=10.0.0.1 n2=10.0.0.2 --dir "+dir, 0)
	users := writeFile(t, filepath.Join(dir, "users.toml"), fmt.Sprintf("[[user]]\nname = 'u'\npassword_hash = %q\n", hash))
	for _, m := range sure(site.Open(dir)).Members {
		writeFile(t, m.ConfigFile(), "include = ['../users.toml']\n"+contentOf(m.ConfigFile()))
	}
	expect(t, "user password u --dir "+dir, 0, "u.2")
	expect(t, "user password u --finish --dir "+dir, 0)
	equal(t, "the old hash stays", strings.Contains(contentOf(users), hash), false)
}
