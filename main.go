// OpenSSL accepts a certificate with a negative serial number, so some devices have one.
//go:debug x509negativeserial=1

// Holdfast keeps streams of messages on a few machines of your own, and always
// comes back. See README.md.
package main

import (
	"os"

	"holdfast/cli"
)

// version is set for a release: go build -ldflags "-X main.version=1.2.3".
var version string

func main() { os.Exit(cli.Main(version, os.Args[1:])) }
