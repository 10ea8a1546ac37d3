// Package bridging runs the MQTT bridges of an account. It is pure, and runs on the member's loop.
//
// The rule: a message for a bridge reaches the far broker at least once and in order, waits, or is counted. Only a refusal by the
// far side changes the order. A bridge is a persistent session whose connection the leader dials. That connection is called a line.
//
//	broker.go     all that a bridge may ask of the local broker
//	bridges.go    the calls of that broker; reloads
//	dialer.go     the settings and the log; when to dial
//	line.go       one connection: its login, its packets, its timeouts
//	out.go        sends the session's window
//	refusals.go   held topics and dead letters
//	subscribe.go  subscribes at the far side
//	in.go         stores the far side's messages
//	replay.go     a new session at the far side brings no old value back
//	status.go     the status, and the operator's orders
//
// The tests need a real broker, so they are the files bridge*_test.go of package broker.
package bridging
