package remote

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"

	"holdfast/internal/host/shell"
)

// Command runs a machine's holdfast once. It does not take the lock of deployments.
type Command struct {
	User, Host string
	Tunnel     *Tunnel // nil for direct ssh

	In  io.Reader // may be nil
	Out io.Writer
	// Errors gets the error output at once. If it is nil, that output becomes the text of Run's error.
	Errors io.Writer

	Zone string // the time zone of the command; "" for that of the machine

	AsRoot     bool // otherwise the command runs as root only if sudo needs no password for it
	OnTerminal bool // the command gets the terminal of this process
	NeverAsks  bool // ssh fails instead of asking for a password, or about a host key
}

// asRoot runs its arguments as root.
const asRoot = `sh -c 'if [ "$(id -u)" = 0 ]; then exec "$@"; fi; exec sudo -n "$@"' sh `

// asRootIfAllowed runs its arguments as root if it can, because the monitor hides names from other accounts.
const asRootIfAllowed = `sh -c 'if [ "$(id -u)" != 0 ] && sudo -n env holdfast version </dev/null >/dev/null 2>&1; then exec sudo -n env "$@"; fi; exec "$@"' sh `

// Run returns an UnreachableError if ssh has failed. The command may have run all the same.
func (c Command) Run(ctx context.Context, arguments ...string) error {
	destination, err := destinationOf(c.User, c.Host)
	if err != nil {
		return err
	}
	line := "holdfast"
	if c.Zone != "" {
		line = "env " + shell.Quote("TZ="+c.Zone) + " " + line
	}
	if c.AsRoot {
		line = asRoot + line
	} else {
		line = asRootIfAllowed + line
	}
	for _, argument := range arguments {
		line += " " + shell.Quote(argument)
	}
	cmd := exec.CommandContext(ctx, "ssh", "-T")
	cmd.Stdin = c.In
	if c.OnTerminal {
		cmd.Args[1], cmd.Stdin = "-t", os.Stdin
	}
	if c.NeverAsks {
		cmd.Args = append(cmd.Args, "-o", "BatchMode=yes")
	}
	if c.Tunnel != nil {
		cmd.Args = append(cmd.Args, c.Tunnel.options()...)
	}
	cmd.Args = slices.Concat(cmd.Args, commonOptions, destination, []string{"echo " + marker + " && " + line})
	var complaints bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &complaints, exitTimeout
	if c.Errors != nil {
		cmd.Stderr = c.Errors
	}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; install the OpenSSH client", err)
	}
	output := bufio.NewReader(pipe)
	skipToMarker(output)
	_, copyErr := io.Copy(c.Out, output)
	pipe.Close() // ends ssh if Out takes no more
	if err := cmd.Wait(); err != nil {
		return c.Tunnel.explain(failure(err, &complaints))
	}
	return copyErr
}
