package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"holdfast/node"
	"holdfast/node/config"
)

// hiddenCredentials returns the directory of the service's credentials if systemd runs this command
// beside a node and does not let it read them, and otherwise "". systemd does that to the commands of
// ExecReload (https://github.com/systemd/systemd/issues/35227), which it marks with MAINPID.
//
// It sets CREDENTIALS_DIRECTORY to that directory, so that every problem with a credential names it.
func hiddenCredentials() string {
	const variable = "CREDENTIALS_DIRECTORY"
	if _, err := os.ReadDir(os.Getenv(variable)); err == nil || os.Getenv("MAINPID") == "" {
		return ""
	}
	directory := cmp.Or(os.Getenv(variable), "/run/credentials")
	os.Setenv(variable, directory)
	return directory
}

// checkWithoutCredentials makes the checks of a reload, except those of files in the hidden directory.
// It leaves the store out, whose key may be there and which a reload does not open. It recognizes a
// problem by its text, because the NATS server reports the files of its configuration only so.
func checkWithoutCredentials(out io.Writer, file string, overrides config.Overrides, hidden string) error {
	_, err := config.Load(file, overrides, node.Check)
	if problems, ok := errors.AsType[config.Errors](err); ok {
		problems = slices.DeleteFunc(problems, func(p config.Problem) bool { return strings.Contains(p.Text, hidden) })
		if len(problems) > 0 {
			return problems
		}
	} else if err != nil {
		return err
	}
	fmt.Fprintln(out, file, "is valid, apart from the credentials that systemd hides from this command; the node checks them when it reloads")
	return nil
}
