package natsprivate

import "runtime"

// ID returns the number under which the server lists the connection.
func (s Sender) ID() uint64 { return *at[uint64](s.client, layout().number) }

// OwnConnection returns the sender as a client, if it is a NATS program with an open socket. Then a pause of its goroutine
// slows nobody else. Devices share injectors, the callers of the HTTP API share connections, and servers carry many clients.
func (s Sender) OwnConnection() (c Client, is bool) {
	c = Client{s}
	return c, s.IsNATSClient() && c.socket() != nil
}

// Flush sends the sender's earlier messages on. The server does that only after it has parsed all that it has read.
func (s Sender) Flush() {
	if Verified {
		flushClients((*client)(s.client), 0)
	}
}

// WhenForgotten calls forget with the ID, some time after the server has let go of the connection.
func (s Sender) WhenForgotten(forget func(id uint64)) {
	runtime.AddCleanup((*byte)(s.client), forget, s.ID())
}
