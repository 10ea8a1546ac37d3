// Package container tells whether the process runs in Holdfast's container image. It also knows the places at which users of
// the image eclipse-mosquitto mount their files (mosquitto.go) and their data (store.go).
package container

import "os"

// Variable is set in the environment of the image. The traces of a runtime would not do, because a container may also
// be a whole machine with accounts and services.
const Variable = "HOLDFAST_CONTAINER"

// IsInside reports whether Variable is set.
func IsInside() bool { return os.Getenv(Variable) != "" }
