// Package cli is the holdfast command line: commands, flags, exit codes and the log handler. It
// acts on the whole process: standard streams, signals and exit codes.
//
// Each command has a file of its name. cli.go lists the commands in newRoot, and maps errors to exit
// codes. spelling.go accepts the spellings of Go's flag package. flags.go has the flags that commands
// share, and log.go formats the log.
//
// docs/reference/commands.md and the man page are generated from the commands:
//
//	go test ./cli -run TestReference -update
//
// In a flag's usage text, the word in backquotes names the value, so use backquotes for nothing else.
package cli
