// Package natsserver runs nats-server in the process of a test: as the reference for Holdfast, as a hub, or as the
// source of a migration.
//
// A server keeps its log, shows the end of it if the test fails, and shuts down when its owner ends. Every failure ends
// the owner. The package does not import the node, so the node's own packages can use it.
package natsserver

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/servers"
	"holdfast/test/wait"
)

// Start starts a server with the text of a configuration, which may be empty. See [StartOptions] for the defaults.
func Start(owner servers.Owner, text string, edits ...func(*server.Options)) *server.Server {
	owner.Helper()
	file := filepath.Join(owner.TempDir(), servers.NATSFile)
	must(owner, os.WriteFile(file, []byte(text), 0o600))
	return StartFile(owner, file, edits...)
}

// StartFile starts a server with a configuration file. The edits change the options that the file gives.
func StartFile(owner servers.Owner, file string, edits ...func(*server.Options)) *server.Server {
	owner.Helper()
	options, err := server.ProcessConfigFile(file)
	must(owner, err)
	for _, edit := range edits {
		edit(options)
	}
	return StartOptions(owner, options)
}

// StartOptions starts a server, and waits until it takes connections. Unless the options say otherwise, it listens on
// a free loopback port, and JetStream stores in a temporary directory.
func StartOptions(owner servers.Owner, options *server.Options) *server.Server {
	owner.Helper()
	options.NoSigs = true
	if options.Host == "" {
		options.Host = "127.0.0.1"
	}
	if options.Port == 0 {
		options.Port = server.RANDOM_PORT
	}
	if options.JetStream && options.StoreDir == "" {
		options.StoreDir = owner.TempDir()
	}
	s, err := server.NewServer(options)
	must(owner, err)
	s.SetLogger(logger{servers.NewLog(owner, "nats-server "+s.Name())}, false, false)
	s.Start()
	owner.Cleanup(func() { Shutdown(s) })
	if !s.ReadyForConnections(servers.Timeout) {
		owner.Fatalf("nats-server %s does not take connections", s.Name())
	}
	return s
}

// JetStream is the edit that enables JetStream.
func JetStream(options *server.Options) { options.JetStream = true }

// Shutdown stops a server before its owner ends, and waits until it has closed its store.
func Shutdown(s *server.Server) {
	s.Shutdown()
	s.WaitForShutdown()
}

// StartCluster starts JetStream on the members of a description, and waits until all are current. Add the members with
// [servers.Cluster.AddMembers].
func StartCluster(owner servers.Owner, description *servers.Cluster, edits ...func(*server.Options)) []*server.Server {
	owner.Helper()
	var all []*server.Server
	for _, m := range description.Members {
		file, err := description.ConfigureNATS(m, "")
		must(owner, err)
		stores := func(options *server.Options) { options.JetStream, options.StoreDir = true, m.Store }
		all = append(all, StartFile(owner, file, append([]func(*server.Options){stores}, edits...)...))
	}
	must(owner, wait.Poll(servers.Timeout, func() error { return formed(all) }))
	return all
}

func formed(all []*server.Server) error {
	led := len(all) == 1
	for _, s := range all {
		if !s.JetStreamIsCurrent() {
			return fmt.Errorf("%s is not current", s.Name())
		}
		led = led || (s.JetStreamIsLeader() && len(s.JetStreamClusterPeers()) == len(all))
	}
	if !led {
		return fmt.Errorf("no leader knows all %d servers", len(all))
	}
	return nil
}

func must(owner servers.Owner, err error) {
	owner.Helper()
	if err != nil {
		owner.Fatalf("nats-server: %v", err)
	}
}

// logger is a [server.Logger] that never ends the process.
type logger struct{ log *servers.Log }

func (l logger) Noticef(format string, v ...any) { l.write("INFO", format, v) }
func (l logger) Warnf(format string, v ...any)   { l.write("WARN", format, v) }
func (l logger) Errorf(format string, v ...any)  { l.write("ERROR", format, v) }
func (l logger) Fatalf(format string, v ...any)  { l.write("FATAL", format, v) }
func (logger) Debugf(string, ...any)             {}
func (logger) Tracef(string, ...any)             {}

func (l logger) write(level, format string, v []any) {
	fmt.Fprintln(l.log, level, fmt.Sprintf(format, v...))
}
