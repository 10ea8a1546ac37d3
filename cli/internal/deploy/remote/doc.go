// Package remote observes and changes one machine through the system's ssh. It decides nothing.
//
// A [Session] logs in once, locks the machine against other deployments, and shares its connection with all later
// steps (ssh.go). Each step is a function of machine.sh, which runs as root (steps.go). The remote command line is
// always the same: the script, its arguments and all files travel on standard input. A session may also go through the
// site's uplink (tunnel.go), and then sends a release as a bundle that outlives the connection (bundle.go).
//
// The shell knows none of Holdfast's formats. It calls the hidden command `holdfast step`, whose responses are the JSON
// of types in packages plan and forecast. Only where no program can respond, the shell reads the state of a store itself.
//
// When a connection ends, in whatever way, the machine deletes the uploaded files and releases the lock. A step that
// changes the machine goes on. During a [Trial] the session connects again, and picks up that step's result.
//
// A trial (trial.go) leaves rollback.sh and a unit on the machine. They take the change back at boot, or when nobody
// has held the lock for the trial's timeout.
package remote
