package natsprivate

import "runtime"

// IDOf returns the number under which the server lists the connection.
func IDOf(s Sender) uint64 { return *at[uint64](s.client, layout().number) }

// OwnConnection returns the sender as a client, if it is a NATS program with an open socket. Then a pause of its goroutine
// slows nobody else. Devices share injectors, the callers of the HTTP API share connections, and servers carry many clients.
func OwnConnection(s Sender) (c Client, is bool) {
	c = Client{s}
	return c, s.IsNATSClient() && c.socket() != nil
}

// Flush sends the client's earlier messages on. The server does that only after it has parsed all that it has read. Only an
// inspector may call it, for its sender.
func (c Client) Flush() {
	if Verified {
		flushClients((*client)(c.sender.client), 0)
	}
}

// WhenForgotten calls forget with the ID, some time after the server has let go of the connection.
func WhenForgotten(s Sender, forget func(id uint64)) {
	runtime.AddCleanup((*byte)(s.client), forget, IDOf(s))
}
