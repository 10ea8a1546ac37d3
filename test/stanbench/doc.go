// Stanbench compares three Holdfast nodes with three nodes of nats-streaming-server that sync their
// Raft log. It builds that server from its module, because the one of `make tools` is not optimized.
//
//	go run ./test/stanbench [-messages N] [-rounds N] [-dir DIRECTORY]
//
// The client is stan.go with its defaults, connected to the leader. It publishes messages of 128 bytes
// asynchronously, subscribes to them with acks, and then publishes one at a time. The servers take
// turns, each time from an empty store, and a figure is the median of its rounds. The second table
// has the processor time of the three servers for one message, which other load distorts less.
package main
