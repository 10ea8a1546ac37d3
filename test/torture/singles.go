package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	singlesStream = "SINGLES"
	singlesName   = "singles"
	// singlesAckWait is shorter than most faults, so that the next leader delivers a message again while
	// the last one still holds it.
	singlesAckWait = time.Second
	singlesExpiry  = 500 * time.Millisecond
	// singlesWorkers at each node keep up with its producer: a worker needs two commits for a message.
	singlesWorkers = 3
	// listenTime is how long a worker still listens for the response to a request. It outlasts the faults.
	listenTime = 10 * time.Second
)

// startSingles adds a producer and the workers of one node.
func (l *load) startSingles(js jetstream.JetStream, n *node) {
	p := &publisher{name: "single-" + n.Name, inOrder: true, once: true}
	l.singles.publishers = append(l.singles.publishers, p)
	l.publishers.Go(func() { l.send(js, p, "singles."+p.name) })
	r := l.reader(&l.singles, singlesName)
	for range singlesWorkers {
		l.consumers.Go(func() {
			for rest(l.reading, l.workOnSingles(n, r)) {
			}
		})
	}
}

// singlesWorker pulls single messages, and has each ack confirmed. It speaks the protocol itself, and
// without headers. So any response to an ack is a confirmation, as it is for nats.rs. Each request has a
// subscription of its own, which outlives it, so even a late response is matched with its request.
type singlesWorker struct {
	load     *load
	reader   *reader
	conn     net.Conn
	in       *bufio.Reader
	inbox    string
	requests []singlesRequest // by the ID of their subscription
	oldest   int              // that may still have its subscription
}

type singlesRequest struct {
	sent time.Duration
	acks *delivery // nil for a pull request
	done bool      // its subscription has ended
}

// workOnSingles runs a worker until its connection fails, or reading ends.
func (l *load) workOnSingles(n *node, r *reader) error {
	conn, err := net.DialTimeout("tcp", n.Address(servers.ClientPort), time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(l.reading, func() { conn.Close() })()
	k := &singlesWorker{load: l, reader: r, conn: conn, in: bufio.NewReader(conn), inbox: nats.NewInbox()}
	_, err = io.WriteString(conn, "CONNECT {\"verbose\":false}\r\n")
	for err == nil {
		err = k.ask("$JS.API.CONSUMER.MSG.NEXT."+singlesStream+"."+singlesName, fmt.Sprintf(`{"batch":1,"expires":%d}`, singlesExpiry), nil)
		for err == nil && !k.requests[len(k.requests)-1].done && k.hasInput() {
			err = k.receive()
		}
	}
	return err
}

// ask sends a request, and ends the subscriptions that have waited for listenTime.
func (k *singlesWorker) ask(subject, payload string, acks *delivery) error {
	var out []byte
	now := k.load.now()
	for ; k.oldest < len(k.requests) && now-k.requests[k.oldest].sent > listenTime; k.oldest++ {
		if !k.requests[k.oldest].done {
			out = fmt.Appendf(out, "UNSUB %d\r\n", k.oldest)
		}
	}
	out = fmt.Appendf(out, "SUB %[1]s.%[2]d %[2]d\r\nUNSUB %[2]d 1\r\nPUB %[3]s %[1]s.%[2]d %[4]d\r\n%[5]s\r\n", k.inbox, len(k.requests), subject, len(payload), payload)
	k.requests = append(k.requests, singlesRequest{sent: now, acks: acks})
	_, err := k.conn.Write(out)
	return err
}

// hasInput waits for input as long as a pull request lasts. The next write reports a broken connection.
func (k *singlesWorker) hasInput() bool {
	_ = k.conn.SetReadDeadline(time.Now().Add(singlesExpiry + pace))
	_, err := k.in.Peek(1)
	_ = k.conn.SetReadDeadline(time.Now().Add(listenTime))
	return err == nil
}

// receive takes one operation of the server.
func (k *singlesWorker) receive() error {
	line, err := k.in.ReadString('\n')
	if line == "PING\r\n" {
		_, err = io.WriteString(k.conn, "PONG\r\n")
	}
	words := strings.Fields(line) // MSG subject ID [reply] size
	if err != nil || len(words) < 4 || words[0] != "MSG" {
		return err
	}
	id, _ := strconv.Atoi(words[2])
	size, _ := strconv.Atoi(words[len(words)-1])
	data := make([]byte, size+len("\r\n"))
	if _, err := io.ReadFull(k.in, data); err != nil {
		return err
	}
	request := &k.requests[id]
	request.done = true
	switch {
	case request.acks != nil:
		request.acks.confirmed = k.load.now()
		k.reader.add(*request.acks) // a second record, since the first could not wait for this
	case len(words) == 4: // a status
		rest(k.load.reading, nil)
	default:
		metadata, err := (&nats.Msg{Reply: words[3], Sub: &nats.Subscription{}}).Metadata()
		if err != nil {
			return err
		}
		d := delivery{seq: metadata.Sequence.Stream, id: idOf(data[:size]), asked: request.sent, came: k.load.now()}
		k.reader.add(d)
		return k.ask(words[3], "+ACK", &d)
	}
	return nil
}
