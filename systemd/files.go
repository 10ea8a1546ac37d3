// Package systemd holds the service units, so that the program can install them. The tests keep them valid, hardened
// and in step with what the program does.
package systemd

import "embed"

// Files has the units and holdfast.sysusers.conf, for a program in /usr/local/bin.
//
//go:embed holdfast*
var Files embed.FS
