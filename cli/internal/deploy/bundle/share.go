package bundle

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// The exchange inside a site: the client sends the bundle's checksum, and the server responds with the file and closes.
// Each end is the installed release of its machine, so this must stay as it is.

// Port is fixed, so that a firewall between the members can open it.
const Port = "7423"

const (
	// responseTimeout bounds the dial, and the wait for a checksum.
	responseTimeout = 5 * time.Second
	// copyTimeout bounds a copy on the site's own network.
	copyTimeout = 5 * time.Minute
)

// Serve sends a file to each client that names its checksum, until the listener is closed.
func Serve(listener net.Listener, hash string, file *io.SectionReader) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_ = conn.SetReadDeadline(time.Now().Add(responseTimeout))
			_ = conn.SetWriteDeadline(time.Now().Add(copyTimeout))
			named := make([]byte, len(hash))
			_, err := io.ReadFull(conn, named)
			if err == nil && string(named) == hash {
				_, _ = io.Copy(conn, io.NewSectionReader(file, 0, file.Size())) // the client reports a short file
			}
		}()
	}
}

// Fetch copies exactly size bytes from a server. The caller verifies them.
func Fetch(ctx context.Context, address, hash string, size int64, out io.Writer) error {
	conn, err := (&net.Dialer{Timeout: responseTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(copyTimeout))
	if _, err := io.WriteString(conn, hash); err != nil {
		return err
	}
	copied, err := io.CopyN(out, conn, size)
	if err != nil {
		return fmt.Errorf("the copy from %s has ended after %d of %d bytes: %w", address, copied, size, err)
	}
	return nil
}
