package main

import (
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// name has a host, so that a runtime which lacks the image does not fetch a stranger's image from a public registry.
const name = "localhost/holdfast:latest"

// account is the node's user ID and group ID. It is no login of a usual host, and fits the 65,536 IDs of a rootless runtime.
const account = 65532

// runSettings tell a runtime how to run the image.
func runSettings(version string) object {
	return object{
		"User":       fmt.Sprint(account, ":", account),
		"Entrypoint": []string{"holdfast"},
		"Cmd":        []string{"nats-server"}, // see cli/container.go
		"WorkingDir": "/",
		// With HOLDFAST_CONTAINER, the monitor does not take a runtime's port forwarder for the operator.
		"Env":          []string{"PATH=/usr/local/bin", "HOLDFAST_CONTAINER=1"},
		"ExposedPorts": object{"4222/tcp": object{}, "1883/tcp": object{}, "8222/tcp": object{}},
		// The store, the record and an archive lie side by side there, so the paths of the service hold in a container too.
		"Volumes":    object{"/var/lib": object{}},
		"StopSignal": "SIGTERM",
		"Healthcheck": object{
			"Test":     []string{"CMD", "holdfast", "health"},
			"Interval": 5 * time.Second, "Timeout": 5 * time.Second, "StartPeriod": time.Minute, "Retries": 3,
		},
		"Labels": object{
			"org.opencontainers.image.title":    "Holdfast",
			"org.opencontainers.image.version":  version,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
}

// rootFiles returns the whole file system of the image.
func rootFiles(binary string) ([]file, error) {
	program, programErr := os.ReadFile(binary)
	configuration, configurationErr := os.ReadFile("packaging/container.toml")
	license, licenseErr := os.ReadFile("LICENSE")
	users := fmt.Appendf(nil, "root:x:0:0::/:\nholdfast:x:%d:%[1]d:Holdfast:/var/lib/holdfast:\n", account)
	groups := fmt.Appendf(nil, "root:x:0:\nholdfast:x:%d:\n", account)
	return []file{
		{name: "LICENSE", mode: 0o644, content: license},
		// Users of the image nats mount their volumes here.
		{name: "data/", mode: 0o755, owner: account},
		{name: "data/jetstream/", mode: 0o755, owner: account},
		{name: "etc/", mode: 0o755},
		{name: "etc/group", mode: 0o644, content: groups},
		{name: "etc/holdfast/", mode: 0o755},
		{name: "etc/holdfast/holdfast.toml", mode: 0o644, content: configuration},
		{name: "etc/passwd", mode: 0o644, content: users},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, content: publicAuthorities()},
		// Users of the image eclipse-mosquitto name this file in their command.
		{name: "mosquitto-no-auth.conf", mode: 0o644, content: []byte("listener 1883\nallow_anonymous true\n")},
		// It is no volume of the image, because a new store would prefer such an unnamed volume to one that the user mounts at /var/lib.
		{name: "mosquitto/", mode: 0o755, owner: account},
		{name: "mosquitto/data/", mode: 0o755, owner: account},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/local/", mode: 0o755},
		{name: "usr/local/bin/", mode: 0o755},
		{name: "usr/local/bin/holdfast", mode: 0o755, content: program},
		{name: "var/", mode: 0o755},
		// A new volume gets the owner of the directory that it is mounted on.
		{name: "var/lib/", mode: 0o755, owner: account},
		{name: "var/lib/holdfast/", mode: 0o700, owner: account},
		{name: "var/tmp/", mode: 0o1777},
	}, errors.Join(programErr, configurationErr, licenseErr)
}

// publicAuthorities returns Mozilla's root certificates in PEM form, for an archive in S3 or an uplink. It leaves out
// those that Mozilla trusts only in part, because PEM cannot express that.
func publicAuthorities() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
