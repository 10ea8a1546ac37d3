// Holdfast is a durable message broker for MQTT, NATS and JetStream clients. It runs on one
// machine or a few, and comes back by itself after a failure. See README.md.
//
// Like OpenSSL, it accepts certificates with a negative serial number, because some devices have one.
//
//go:debug x509negativeserial=1
package main

import (
	"os"

	"holdfast/cli"
)

// version is set for a release: go build -ldflags "-X main.version=1.2.3".
var version string

func main() { os.Exit(cli.Main(version, os.Args[1:])) }
