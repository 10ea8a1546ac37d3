// Package migrate is "holdfast migrate": it makes the streams and consumers of a Holdfast cluster
// equal to those of a [Source], and then compares the two.
//
// [Run] keeps no state of its own. Each run finds out what the target has, and copies the rest:
//
//	plan.go      decides for each stream whether to create, update, skip or refuse it
//	stream.go    copies one stream: removals, new messages, consumers, configuration
//	consumer.go  works out which messages of a consumer are unacknowledged
//	compare.go   compares the two sides, before and after the copy
//	target.go    the requests to the cluster, which package migrateapi defines
//	report.go    the progress bar and the tables
//
// The sources are in the packages below: jsclient for a running nats-server, natsstore for its store
// or a backup, and streaming for NATS Streaming.
package migrate
