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

// Holdfast runs a machine's holdfast with some arguments, and copies its output. It needs neither root nor the lock of
// deployments. With onTerminal, the command gets the terminal of this process. The tunnel is nil for direct ssh.
func Holdfast(ctx context.Context, user, host string, tunnel *Tunnel, out io.Writer, onTerminal bool, arguments ...string) error {
	destination, err := destinationOf(user, host)
	if err != nil {
		return err
	}
	line := "echo " + marker + " && holdfast"
	for _, argument := range arguments {
		line += " " + shell.Quote(argument)
	}
	cmd := exec.CommandContext(ctx, "ssh", "-T")
	if onTerminal {
		cmd.Args[1], cmd.Stdin = "-t", os.Stdin
	}
	if tunnel != nil {
		cmd.Args = append(cmd.Args, tunnel.options()...)
	}
	cmd.Args = slices.Concat(cmd.Args, commonOptions, destination, []string{line})
	var complaints bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &complaints, exitTimeout
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; install the OpenSSH client", err)
	}
	output := bufio.NewReader(pipe)
	skipToMarker(output)
	_, copyErr := io.Copy(out, output)
	pipe.Close() // ends ssh if out takes no more
	if err := cmd.Wait(); err != nil {
		return tunnel.explain(failure(err, &complaints))
	}
	return copyErr
}
