// Command results finds the tests that a run of .ci/stages has skipped.
//
//	results record FILE        reads the events of `go test -json`, and appends the outcome of each test to FILE
//	results list FILE          lists the skipped tests, except those that are left to the long tier
//	results check FILE LIST    lists all skipped tests, and fails unless LIST allows each of them
//
// A test counts as skipped only if no stage has run it. Go names a skipped test only in its verbose output. So
// record prints what a run without -v would print.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
)

func main() {
	err := run(os.Args[1:], os.Stdin, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(arguments []string, in io.Reader, out io.Writer) error {
	switch {
	case len(arguments) == 2 && arguments[0] == "record":
		return record(in, out, arguments[1])
	case len(arguments) == 2 && arguments[0] == "list":
		return listSkips(out, arguments[1])
	case len(arguments) == 3 && arguments[0] == "check":
		return checkSkips(out, arguments[1], arguments[2])
	}
	return errors.New("usage: results record FILE | list FILE | check FILE LIST")
}
