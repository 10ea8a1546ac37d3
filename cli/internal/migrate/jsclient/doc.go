// Package jsclient reads the streams and consumers of one account through the JetStream API of
// nats-server 2.9 or later, or of Holdfast. It deletes and acknowledges nothing.
//
// Messages come with the exact bytes of their headers, and in bounded memory. There are three ways
// to read them, and [Client.Read] chooses:
//
//	snapshot.go  a backup: the fastest way, but only for a whole stream and from nats-server 2.15 on
//	consumer.go  a temporary consumer: only for limits retention, where a delivery removes nothing
//	get.go       one request for each message: works always
//
// A Client may be used by several goroutines. It does not retry: see [Temporary].
package jsclient
