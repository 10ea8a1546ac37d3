package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

//go:embed machine.sh
var script string

// bootstrap is the remote command. It reads a length and a script of that length, and runs the script as root. dd
// reads single bytes, so that the rest of the input is left for the script. Every login shell takes these quotes alike.
const bootstrap = `sh -c 'if [ "$(id -u)" = 0 ]; then exec sh -c "$0"; fi; exec sudo -n sh -c "$0"' ` +
	`'read -r n && s=$(dd bs=1 count="$n" 2>/dev/null) && eval "$s"'`

// marker begins the output of every step. A login script may print something before it.
const marker = "holdfast-deploy\n"

const (
	// sshFailed is the exit code with which ssh reports its own errors.
	sshFailed = 255
	// heartbeat is the time between two signs of life for the machine, which ends a silent session; see hold.
	heartbeat = 10 * time.Second
	// exitTimeout is how long ssh, or a proxy that it has started, may take to end.
	exitTimeout = 5 * time.Second
)

// UnreachableError means that ssh could not connect or log in.
type UnreachableError struct{ Reason string }

func (e *UnreachableError) Error() string { return e.Reason }

// Session is a connection to one machine. Its methods may run concurrently.
type Session struct {
	destination []string // the last arguments of ssh
	directory   string   // has the socket of the shared connection
	release     io.Closer
	stop        context.CancelFunc
	ended       chan struct{}
}

// word matches the hosts and accounts that neither ssh nor a ProxyCommand can take for anything else.
var word = regexp.MustCompile(`^[\pL\pN_:][\pL\pN_.:%@-]*$`)

// commonOptions undo what the operator's configuration of ssh may have for interactive logins, and notice a dead machine.
var commonOptions = []string{"-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=15"}

// destinationOf returns the arguments of ssh before the remote command.
func destinationOf(user, host string) ([]string, error) {
	switch {
	case !word.MatchString(host) || strings.Contains(host, "@"):
		return nil, fmt.Errorf("%q is no host name or IP address", host)
	case user == "":
		return []string{"--", host}, nil
	case !word.MatchString(user):
		return nil, fmt.Errorf("%q is no name of an account", user)
	}
	return []string{"-l", user, "--", host}, nil
}

// Connect logs in, as user unless that is "". ssh may ask on the terminal, so connect to one machine at a time.
func Connect(ctx context.Context, user, host string) (*Session, error) {
	destination, err := destinationOf(user, host)
	if err != nil {
		return nil, err
	}
	s := &Session{destination: append(destination, bootstrap), ended: make(chan struct{})}
	s.directory, err = os.MkdirTemp("/tmp", "holdfast-ssh-") // the path of a socket must be short, and TMPDIR may not be
	if err != nil {
		return nil, err
	}
	ctx, s.stop = context.WithCancel(ctx)
	if err := s.hold(ctx); err != nil {
		s.stop()
		return nil, errors.Join(err, os.RemoveAll(s.directory))
	}
	return s, nil
}

// hold starts the first ssh, and returns when it has the machine's lock.
func (s *Session) hold(ctx context.Context) error {
	cmd := s.ssh(ctx, "ControlMaster=yes")
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; install the OpenSSH client", err)
	}
	_, _ = input.Write(request("hold")) // Wait reports why ssh has ended
	lines := bufio.NewScanner(output)
	began := false
	for lines.Scan() {
		if began {
			s.release = input
			go s.keepAlive(input)
			go func() { _ = cmd.Wait(); close(s.ended) }()
			return nil
		}
		began = strings.HasSuffix(lines.Text()+"\n", marker)
	}
	err = failure(cmd.Wait(), &complaints)
	if _, unreachable := errors.AsType[*UnreachableError](err); unreachable || began {
		return err
	}
	return fmt.Errorf("%w; log in as root, or as an account that may use sudo without a password (--user)", err)
}

func (s *Session) keepAlive(input io.Writer) {
	for {
		select {
		case <-s.ended:
			return
		case <-time.After(heartbeat):
			_, _ = io.WriteString(input, "alive\n") // the next step reports a broken connection
		}
	}
}

// Close ends the session, and waits until the machine has released its lock.
func (s *Session) Close() {
	_ = s.release.Close()
	defer time.AfterFunc(exitTimeout, s.stop).Stop()
	<-s.ended
	s.stop()
	_ = os.RemoveAll(s.directory)
}

func (s *Session) ssh(ctx context.Context, role string) *exec.Cmd {
	shared := []string{"-T", "-S", filepath.Join(s.directory, "socket"), "-o", role, "-o", "ControlPersist=no"}
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat(shared, commonOptions, s.destination)...)
	cmd.WaitDelay = exitTimeout
	return cmd
}

// run calls a function of machine.sh, which may read input, and returns its output.
func (s *Session) run(ctx context.Context, input []byte, function string, arguments ...string) (string, error) {
	select {
	case <-s.ended: // ssh would log in again, without the lock
		return "", &UnreachableError{"the connection has ended"}
	default:
	}
	cmd := s.ssh(ctx, "ControlMaster=no")
	var output, complaints bytes.Buffer
	cmd.Stdin = io.MultiReader(bytes.NewReader(request(function, arguments...)), bytes.NewReader(input))
	cmd.Stdout, cmd.Stderr = &output, &complaints
	if err := cmd.Run(); err != nil {
		return "", cmp.Or(ctx.Err(), failure(err, &complaints))
	}
	_, result, _ := strings.Cut(output.String(), marker)
	return result, nil
}

// request returns what bootstrap reads. The braces keep the shell from running a script that was cut short.
func request(function string, arguments ...string) []byte {
	call := function
	for _, argument := range arguments {
		call += " '" + strings.ReplaceAll(argument, "'", `'\''`) + "'"
	}
	text := fmt.Sprintf("{\n%s\nprintf '%s'\n%s\n}\n", script, marker, call)
	return fmt.Appendf(nil, "%d\n%s", len(text), text)
}

// failure describes an ssh that has ended too early.
func failure(err error, complaints *bytes.Buffer) error {
	reason := strings.TrimSpace(strings.ReplaceAll(complaints.String(), "\r", ""))
	reason = cmp.Or(reason, fmt.Sprint("ssh has ended: ", err))
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == sshFailed {
		return &UnreachableError{reason}
	}
	return errors.New(reason)
}
