// Package servers describes, configures and starts the servers of all tests and tools: Holdfast and nats-server.
//
// A [Cluster] says who its members are, where they listen and what they have in their configuration. There are three
// ways to run that description:
//
//   - as processes. A [Target] is one kind of server. A [Process] is started by a [Place] and never outlives the
//     process that started it, however that ends;
//   - as nodes in the test's own process, with package inprocess;
//   - as nats-server in the test's own process, with package natsserver.
//
// This package links neither server, so that a tool measures only the binaries. The TestMain of a package that starts
// servers calls [RunTests].
package servers
