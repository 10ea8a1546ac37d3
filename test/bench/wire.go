package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"strconv"
	"time"
)

// wire is a NATS connection with one subscription and no client library.
type wire struct {
	net.Conn
	in *bufio.Reader
}

// dial connects, subscribes, and waits until the server has the subscription.
func dial(address, subject string) (*wire, error) {
	conn, err := net.DialTimeout("tcp", address, ackTime)
	if err != nil {
		return nil, err
	}
	w := &wire{Conn: conn, in: bufio.NewReaderSize(conn, 256<<10)}
	_ = conn.SetDeadline(time.Now().Add(ackTime))
	_, err = fmt.Fprintf(conn, "CONNECT %s\r\nSUB %s 1\r\nPING\r\n",
		`{"verbose":false,"protocol":1,"echo":false,"headers":true,"no_responders":true}`, subject)
	for line := ""; err == nil && line != "PONG\r\n"; {
		if line, err = w.in.ReadString('\n'); err == nil && line[0] == '-' {
			err = fmt.Errorf("the server says %q", line)
		}
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	_ = conn.SetDeadline(time.Time{})
	return w, nil
}

// receive calls handle for each message until the connection ends. The body includes the headers,
// and all arguments are valid only during the call. It calls drained before each read that may
// have to wait.
func (w *wire) receive(handle func(subject, reply, body []byte), drained func()) error {
	var line []byte
	var fields [][]byte
	for {
		if buffered, _ := w.in.Peek(w.in.Buffered()); bytes.IndexByte(buffered, '\n') < 0 {
			drained()
		}
		slice, err := w.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		line, fields = append(line[:0], bytes.TrimSpace(slice)...), fields[:0]
		for field := range bytes.SplitSeq(line, []byte(" ")) {
			if len(field) > 0 {
				fields = append(fields, field)
			}
		}
		if len(fields) == 0 {
			continue
		}
		withReply := 5 // MSG subject sid reply size
		switch string(fields[0]) {
		case "MSG":
		case "HMSG":
			withReply++
		case "PING":
			go w.Write([]byte("PONG\r\n")) // reading must go on while a large write blocks
			continue
		case "-ERR":
			return fmt.Errorf("the server says %q", line)
		default:
			continue
		}
		size, err := strconv.Atoi(string(fields[len(fields)-1]))
		if err != nil || size < 0 || len(fields) < withReply-1 {
			return fmt.Errorf("malformed line %q", line)
		}
		if w.in.Buffered() < size+2 {
			drained()
		}
		body, err := w.in.Peek(size + 2)
		if err != nil {
			return err
		}
		var reply []byte
		if len(fields) == withReply {
			reply = fields[3]
		}
		handle(fields[1], reply, body[:size])
		_, _ = w.in.Discard(size + 2) // these bytes are buffered
	}
}
