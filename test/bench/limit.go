package main

import (
	"bytes"
	"fmt"
	"strconv"

	"holdfast/test/servers"
)

// limit is one NATS server without JetStream. A responder stands in for the streams.
var limit = &servers.Target{
	Name: "limit", Title: "limit: nothing stored", Source: servers.Named("default").Source,
	Configure: func(_ *servers.Cluster, m *servers.Member) ([]string, error) {
		return []string{"-a", m.Host, "-p", strconv.Itoa(m.Port + servers.ClientPort)}, nil
	},
}

// startResponder answers the requests of the publishing and key-value loads with fixed responses,
// until stop is called. It names the given node as the leader of every stream.
func startResponder(address, leader string) (stop func(), err error) {
	w, err := dial(address, ">")
	if err != nil {
		return nil, err
	}
	plain := func(body string) string { return fmt.Sprintf(" %d\r\n%s\r\n", len(body), body) }
	ack := plain(`{"stream":"limit","seq":1000000}`)
	info := plain(fmt.Sprintf(`{"config":{"name":"KV_%s","max_msgs_per_subject":1,"allow_direct":true},"cluster":{"leader":%q}}`, bucket, leader))
	headers := "NATS/1.0\r\nNats-Stream: KV_" + bucket + "\r\nNats-Subject: $KV." + bucket + ".0\r\nNats-Sequence: 1\r\nNats-Time-Stamp: 2025-01-01T00:00:00Z\r\n\r\n"
	value := " " + strconv.Itoa(len(headers)) + plain(headers+string(payload(small.size)))

	var out []byte
	respond := func(subject, reply, _ []byte) {
		verb, response := "PUB ", ack
		switch {
		case len(reply) == 0:
			return
		case bytes.HasPrefix(subject, []byte("$JS.API.DIRECT.GET.")):
			verb, response = "HPUB ", value
		case bytes.HasPrefix(subject, []byte("$JS.API.")):
			response = info
		}
		out = append(append(append(out, verb...), reply...), response...)
	}
	flush := func() {
		if len(out) > 0 {
			_, _ = w.Write(out) // after a failure the next read fails too
			out = out[:0]
		}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = w.receive(respond, flush) // the load reports missing responses
	}()
	return func() { _ = w.Close(); <-done }, nil
}
