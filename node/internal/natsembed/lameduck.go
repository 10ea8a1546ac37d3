package natsembed

import "time"

// lameDuckGrace is how long the server would wait after the notice before it closes connections by
// itself, the links among them. The node always shuts it down earlier.
const lameDuckGrace = time.Hour

// AnnounceStop closes the ports for clients and leaf nodes, and sends the connected clients the
// lame-duck notice with the addresses of the other members. It returns at once. The connections
// stay open until Shutdown.
func (s *Server) AnnounceStop() { go s.nats.LameDuckShutdown() }
