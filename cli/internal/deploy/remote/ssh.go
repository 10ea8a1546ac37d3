package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

//go:embed machine.sh
var machineScript string

var script = machineScript + storageScript

// bootstrap is the remote command. It reads a length and a script of that length, and runs the script as root. dd
// reads single bytes, so that the rest of the input is left for the script. Every login shell takes these quotes alike.
const bootstrap = `sh -c 'if [ "$(id -u)" = 0 ]; then exec sh -c "$0"; fi; exec sudo -n sh -c "$0"' ` +
	`'read -r n && s=$(dd bs=1 count="$n" 2>/dev/null) && eval "$s"'`

// marker begins the output of every step. A login script may print something before it.
const marker = "holdfast-deploy"

const (
	// sshFailed is the exit code with which ssh reports its own errors.
	sshFailed = 255
	// uploadsGone is the exit code of use_uploads, with which a step ends before it has done anything.
	uploadsGone = 75
	// unknownStep is the exit code of a program without `holdfast step`.
	unknownStep = 2
	// heartbeat is the time between two signs of life for the machine, which ends a silent session; see hold.
	heartbeat = 10 * time.Second
	// SilenceTimeout is how long that takes.
	SilenceTimeout = 2 * time.Minute
	// exitTimeout is how long ssh, or a proxy that it has started, may take to end.
	exitTimeout = 5 * time.Second
)

// UnreachableError means that ssh could not connect or log in.
type UnreachableError struct {
	Reason  string
	Offline bool // the hub has responded, but the machine's site has not
}

func (e *UnreachableError) Error() string { return e.Reason }

// MayNeedAnswer reports whether ssh might get in if it may ask for a password, or about the host key.
func (e *UnreachableError) MayNeedAnswer() bool {
	return strings.Contains(e.Reason, "Permission denied") || strings.Contains(e.Reason, wrongHostKey)
}

func isUnreachable(err error) bool {
	_, unreachable := errors.AsType[*UnreachableError](err)
	return unreachable
}

// stepError is the failure of a step on the machine.
type stepError struct {
	reason   string
	exitCode int
}

func (e *stepError) Error() string { return e.reason }

// HasExitCode reports whether a command on the machine has ended with that code.
func HasExitCode(err error, code int) bool {
	failed, ok := errors.AsType[*stepError](err)
	return ok && failed.exitCode == code
}

// Session holds one machine, over one connection after another. Its methods may run concurrently.
type Session struct {
	id          string
	options     []string        // of ssh
	destination []string        // the arguments of ssh before the command
	directory   string          // has the sockets of the shared connections
	ctx         context.Context // ends all connections
	steps       atomic.Uint64   // numbers the steps that change the machine

	mu         sync.Mutex
	connection *connection // nil while it is lost
	attempts   int         // to connect
	uploadedAt int         // the number of attempts when the last upload began
	trial      Trial       // since Arm; before that, a tunnel sets Timeout and Lost
	lostAt     time.Time
	lost       error // why the session has ended for good
}

// connection is an ssh that has the machine's lock, and that all steps share.
type connection struct {
	socket  string
	release io.Closer
	stop    context.CancelFunc
	ended   chan struct{}
}

// word matches the hosts and accounts that neither ssh nor a ProxyCommand can take for anything else.
var word = regexp.MustCompile(`^[\pL\pN_:][\pL\pN_.:%@-]*$`)

// commonOptions undo what the operator's configuration of ssh may have for interactive logins, and notice a dead machine.
var commonOptions = []string{"-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=15"}

// destinationOf returns the arguments of ssh before the remote command. In place of a host it takes
// ssh://[USER@]HOST[:PORT], whose user counts before the given one.
func destinationOf(user, host string) (arguments []string, err error) {
	if address, ok := strings.CutPrefix(host, "ssh://"); ok {
		at := strings.LastIndex(address, "@")
		user, host = cmp.Or(address[:max(at, 0)], user), address[at+1:]
		if name, port, err := net.SplitHostPort(host); err == nil {
			host, arguments = name, []string{"-p", port}
		}
		host = strings.Trim(host, "[]")
	}
	switch {
	case !word.MatchString(host) || strings.Contains(host, "@"):
		return nil, fmt.Errorf("%q is no host name or IP address", host)
	case user == "":
		return append(arguments, "--", host), nil
	case !word.MatchString(user):
		return nil, fmt.Errorf("%q is no name of an account", user)
	}
	return append(arguments, "-l", user, "--", host), nil
}

// Connect logs in, as user unless that is "". ssh may ask on the terminal, so connect to one machine at a time.
func Connect(ctx context.Context, user, host string, sshOptions ...string) (*Session, error) {
	s := &Session{options: sshOptions}
	if err := s.open(ctx, user, host); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Session) open(ctx context.Context, user, host string) (err error) {
	s.id, s.ctx, s.options = rand.Text(), ctx, slices.Concat(s.options, commonOptions)
	s.destination, err = destinationOf(user, host)
	if err != nil {
		return err
	}
	s.directory, err = os.MkdirTemp("/tmp", "holdfast-ssh-") // the path of a socket must be short, and TMPDIR may not be
	if err != nil {
		return err
	}
	s.connection, err = s.hold()
	if err != nil {
		_ = os.RemoveAll(s.directory)
	}
	return err
}

// hold starts the ssh of a connection, and returns when it has the machine's lock.
func (s *Session) hold(arguments ...string) (*connection, error) {
	s.attempts++
	ctx, stop := context.WithCancel(s.ctx)
	c := &connection{socket: filepath.Join(s.directory, strconv.Itoa(s.attempts)), stop: stop, ended: make(chan struct{})}
	err := c.start(s.ssh(ctx, c, asMaster), request("hold", append([]string{s.id}, arguments...)...))
	if err != nil {
		stop()
		return nil, err
	}
	return c, nil
}

func (c *connection) start(cmd *exec.Cmd, request []byte) error {
	var complaints bytes.Buffer
	input, output, err := begin(cmd, request, &complaints)
	if err != nil {
		return err
	}
	began := skipToMarker(output)
	lines := bufio.NewScanner(output)
	if lines.Scan() {
		if lines.Text() == "over" {
			_ = cmd.Wait()
			return errOver
		}
		c.release = input
		go c.keepAlive(input)
		go func() { _ = cmd.Wait(); close(c.ended) }()
		return nil
	}
	err = failure(cmd.Wait(), &complaints)
	if isUnreachable(err) || began {
		return err
	}
	return fmt.Errorf("%w; log in as root, or as an account that may use sudo without a password (--user)", err)
}

func (c *connection) keepAlive(input io.Writer) {
	for {
		select {
		case <-c.ended:
			return
		case <-time.After(heartbeat):
			_, _ = io.WriteString(input, "alive\n") // the next step reports a broken connection
		}
	}
}

func (c *connection) close() {
	_ = c.release.Close()
	defer time.AfterFunc(exitTimeout, c.stop).Stop()
	<-c.ended
	c.stop()
}

// Close ends the session, and waits until the machine has released its lock.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connection != nil {
		s.connection.close()
	}
	s.connection, s.lost = nil, cmp.Or[error](s.lost, &UnreachableError{Reason: "the connection has ended"})
	_ = os.RemoveAll(s.directory)
}

// The roles of an ssh in a connection. Without that connection, the ssh of a step would complain of its socket, and
// log in again without the lock. Its proxy prevents that.
var (
	asMaster = []string{"-o", "ControlMaster=yes"}
	asStep   = []string{"-o", "ControlMaster=no", "-o", "ProxyCommand=false", "-o", "LogLevel=QUIET"}
)

func (s *Session) ssh(ctx context.Context, c *connection, role []string) *exec.Cmd {
	shared := []string{"-T", "-S", c.socket, "-o", "ControlPersist=no"}
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat(shared, role, s.options, s.destination, []string{bootstrap})...)
	cmd.WaitDelay = exitTimeout
	return cmd
}

// run calls a function of machine.sh, which may read input, and returns its output.
func (s *Session) run(ctx context.Context, input []byte, function string, arguments ...string) (output string, err error) {
	err = s.retry(ctx, func(c *connection) (err error) {
		output, err = s.call(ctx, c, input, s.request(function, arguments...))
		return err
	})
	return output, err
}

// retry runs a step. If the connection is lost in a tunnel or during a trial, it runs the step again over a new one.
func (s *Session) retry(ctx context.Context, step func(*connection) error) error {
	for {
		c, err := s.connected(ctx)
		if err != nil {
			return err
		}
		err = step(c)
		s.note(c, err)
		if !isUnreachable(err) {
			return err
		}
	}
}

// change is run for a function that must not run twice.
func (s *Session) change(ctx context.Context, function string, arguments ...string) (string, error) {
	number := strconv.FormatUint(s.steps.Add(1), 10)
	return s.run(ctx, nil, "once", append([]string{s.id, number, function}, arguments...)...)
}

func (s *Session) call(ctx context.Context, c *connection, input, request []byte) (string, error) {
	cmd := s.ssh(ctx, c, asStep)
	var output, complaints bytes.Buffer
	cmd.Stdin = io.MultiReader(bytes.NewReader(request), bytes.NewReader(input))
	cmd.Stdout, cmd.Stderr = &output, &complaints
	if err := cmd.Run(); err != nil {
		return "", cmp.Or(ctx.Err(), failure(err, &complaints))
	}
	skipToMarker(&output)
	return output.String(), nil
}

// converse is call for a step whose input depends on its output. The input ends when talk returns.
func (s *Session) converse(ctx context.Context, c *connection, request []byte, talk func(input io.Writer, lines *bufio.Scanner) error) error {
	cmd := s.ssh(ctx, c, asStep)
	var complaints bytes.Buffer
	input, output, err := begin(cmd, request, &complaints)
	if err != nil {
		return err
	}
	if skipToMarker(output) {
		err = talk(input, bufio.NewScanner(output))
	}
	_ = input.Close()
	if ended := cmd.Wait(); ended != nil {
		return cmp.Or(ctx.Err(), err, failure(ended, &complaints))
	}
	return err
}

// begin starts an ssh, and sends it a request.
func begin(cmd *exec.Cmd, request []byte, complaints io.Writer) (io.WriteCloser, *bufio.Reader, error) {
	cmd.Stderr = complaints
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, fmt.Errorf("%w; install the OpenSSH client", err)
	}
	_, _ = input.Write(request) // Wait reports why ssh has ended
	return input, bufio.NewReader(output), nil
}

// skipToMarker reads up to the end of the marker's line, which a terminal ends with CR LF.
func skipToMarker(output interface{ ReadString(byte) (string, error) }) (found bool) {
	for {
		line, err := output.ReadString('\n')
		if err != nil {
			return false
		}
		if strings.HasSuffix(strings.TrimSpace(line), marker) {
			return true
		}
	}
}

// request returns what bootstrap reads for a call that brings machine.sh along.
func request(function string, arguments ...string) []byte {
	return frame("script="+quote(script)+"\neval \"$script\"", function, arguments)
}

// request uses the copy of machine.sh that hold has left on the machine, which saves a slow line two seconds at each step.
func (s *Session) request(function string, arguments ...string) []byte {
	return frame(". /run/holdfast-deploy/step."+s.id+".sh", function, arguments)
}

// frame has braces, which keep the shell from running a script that was cut short.
func frame(definitions, function string, arguments []string) []byte {
	call := function
	for _, argument := range arguments {
		call += " " + quote(argument)
	}
	text := fmt.Sprintf("{\n%s\necho %s\n%s\n}\n", definitions, marker, call)
	return fmt.Appendf(nil, "%d\n%s", len(text), text)
}

// quote returns text as one word for any POSIX shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// failure describes an ssh that has ended too early.
func failure(err error, complaints *bytes.Buffer) error {
	reason := strings.TrimSpace(strings.ReplaceAll(complaints.String(), "\r", ""))
	exitCode, wasKilled := -1, false
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		exitCode, wasKilled = exit.ExitCode(), !exit.Exited()
	}
	if exitCode == sshFailed || wasKilled { // a signal that ssh does not catch says nothing about the step either
		return &UnreachableError{Reason: cmp.Or(reason, "the connection has ended")}
	}
	return &stepError{cmp.Or(reason, fmt.Sprint("ssh has ended: ", err)), exitCode}
}
