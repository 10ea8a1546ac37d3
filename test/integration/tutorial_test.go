package integration

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/test/tier"
)

// terminal is one bash process, so that cd, export and background jobs last from one command to the next.
type terminal struct {
	t      *testing.T
	input  io.Writer
	output *os.File
	lines  *bufio.Scanner
}

func openTerminal(t *testing.T, directory string) *terminal {
	output, writer, err := os.Pipe()
	check(t, "pipe", err, nil)
	defer writer.Close()
	bash := exec.Command("bash")
	bash.Dir, bash.Stdout, bash.Stderr = directory, writer, writer
	bash.Env = tier.NATS(t)
	bash.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := bash.StdinPipe()
	check(t, "pipe", err, nil)
	check(t, "bash", bash.Start(), nil)
	t.Cleanup(func() {
		_ = syscall.Kill(-bash.Process.Pid, syscall.SIGKILL)
		_ = bash.Wait()
		output.Close()
	})
	term := &terminal{t, input, output, bufio.NewScanner(output)}
	term.run(`trap 'kill -9 $(jobs -p)' EXIT`) // ends the nodes if the test's process dies
	return term
}

// run returns the output of a command line, which must succeed.
func (term *terminal) run(line string) string {
	term.t.Helper()
	const end = "exit code of the line: "
	check(term.t, "deadline", term.output.SetReadDeadline(time.Now().Add(2*readyLimit)), nil)
	_, err := fmt.Fprintf(term.input, "%s\necho \"%s$?\"\n", line, end)
	check(term.t, line, err, nil)
	var out strings.Builder
	for term.lines.Scan() {
		text, code, ended := strings.Cut(term.lines.Text(), end)
		out.WriteString(text + "\n")
		if ended && code != "0" {
			term.t.Fatalf("%s: exit code %s\n%s", line, code, &out)
		}
		if ended {
			return out.String()
		}
	}
	term.t.Fatalf("%s: no end: %v\n%s", line, term.lines.Err(), &out)
	return ""
}

// onFreePorts moves all ports of the tutorial's three members by one amount, to where nobody listens.
func onFreePorts(t *testing.T, page string) string {
	const clients, routes, mesh, monitor, members = 4222, 6222, 7422, 8222, 3
	free := func(offset int) bool {
		for _, first := range []int{clients, routes, mesh, monitor} {
			for member := range members {
				listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(first+member+offset))
				if err != nil {
					return false
				}
				listener.Close()
			}
		}
		return true
	}
	for range 100 {
		offset := 6000 + rand.IntN(18_000) // stays below the ports of outgoing connections
		if !free(offset) {
			continue
		}
		for member := range members {
			operand := fmt.Sprintf("n%d=127.0.0.1", member+1)
			page = strings.ReplaceAll(page, fmt.Sprintf(":%d", clients+member), fmt.Sprintf(":%d", clients+member+offset))
			page = strings.ReplaceAll(page, operand, fmt.Sprintf("%s:%d", operand, mesh+member+offset))
		}
		return page
	}
	t.Fatal("no free ports")
	return ""
}

// The test runs every line of the page's blocks, and checks what a comment "shows: TEXT" promises.
func TestTheTutorialWorks(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	noteInputs()
	page, err := os.ReadFile("../../docs/start/tutorial.md")
	check(t, "the page", err, nil)
	directory := t.TempDir()
	check(t, "the binary", os.Symlink(program, filepath.Join(directory, "holdfast")), nil)
	term := openTerminal(t, directory)

	voter := regexp.MustCompile(`(?m)^  n\d +voter `)
	promises := 0
	for _, match := range regexp.MustCompile("(?s)(.*?)```sh\n(.*?)```").FindAllStringSubmatch(onFreePorts(t, string(page)), -1) {
		prose, block := strings.Join(strings.Fields(match[1]), " "), match[2]
		if strings.Contains(prose, "Repeat the next command until") {
			eventually(t, readyLimit, "three voters", func() error {
				if out := term.run(block); len(voter.FindAllString(out, -1)) != 3 {
					return fmt.Errorf("the status is\n%s", out)
				}
				return nil
			})
		}
		for line := range strings.Lines(block) {
			command, promise, promised := strings.Cut(strings.TrimSpace(line), "# shows: ")
			if out := term.run(command); !strings.Contains(out, promise) {
				t.Fatalf("%s does not show %s:\n%s", command, promise, out)
			}
			if promised {
				promises++
			}
		}
	}
	check(t, "the page says what its commands show", promises > 0, true)
	check(t, "nodes that still run", strings.TrimSpace(term.run("jobs -pr")), "")
}
