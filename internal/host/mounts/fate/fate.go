// Package fate names what a restart of the service or a boot does to a path. Package mounts finds that out. The names
// have a package of their own, so that pure code can use them too.
package fate

// Fate travels between releases, in the output of `holdfast step places`.
type Fate string

// The fates of a path. The root file system counts as lasting, whatever its type.
const (
	Lasts    Fate = ""
	Private  Fate = "private" // the unit's PrivateTmp erases it when the service stops
	Hidden   Fate = "hidden"  // the node cannot use it, as when the unit's sandbox hides it
	InMemory Fate = "memory"  // a boot erases it
	Unknown  Fate = "unknown" // the system's lists lack its mount, so a boot may not repeat it
)
