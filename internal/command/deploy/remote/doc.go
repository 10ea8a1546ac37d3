// Package remote observes and changes one machine through the system's ssh. It decides nothing.
//
// A [Session] logs in once, locks the machine against other deployments, and shares its connection with all later
// steps (ssh.go). Each step is a function of machine.sh, which runs as root (steps.go). The remote command line is
// always the same: the script, its arguments and all files travel on standard input.
//
// When a session ends, in whatever way, the machine deletes the uploaded files and releases the lock.
package remote
