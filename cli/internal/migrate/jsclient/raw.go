package jsclient

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/migrateapi"
)

// rawSubscription is a connection with one subscription. It exists because nats.go turns a header
// into a map, which loses the order and the spacing of its lines, and a migration copies the bytes.
// It reads only as fast as its caller does, so it buffers next to nothing.
type rawSubscription struct {
	conn   net.Conn
	reader *bufio.Reader
	stop   func() bool
	buffer []byte
}

// maxRawMessage is the largest message that a NATS server can be configured to carry, with a margin
// for the headers that it adds.
const maxRawMessage = 65 << 20

// subscribeRaw connects to the server of a connection, with the same credentials.
func subscribeRaw(ctx context.Context, like *nats.Conn, subject string) (*rawSubscription, error) {
	var conn net.Conn
	var err error
	if like.Opts.InProcessServer != nil {
		conn, err = like.Opts.InProcessServer.InProcessConn()
	} else {
		conn, err = (&net.Dialer{Timeout: Timeout}).DialContext(ctx, "tcp", like.ConnectedAddr())
	}
	if err != nil {
		return nil, err
	}
	s := &rawSubscription{stop: context.AfterFunc(ctx, func() { conn.Close() })}
	s.use(conn)
	if err := s.handshake(like, subject); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *rawSubscription) use(conn net.Conn) {
	s.conn, s.reader = conn, bufio.NewReaderSize(timedReader{conn}, 256<<10)
}

// timedReader limits the wait of each read.
type timedReader struct{ conn net.Conn }

func (r timedReader) Read(p []byte) (int, error) {
	if err := r.conn.SetDeadline(time.Now().Add(Timeout)); err != nil {
		return 0, err
	}
	return r.conn.Read(p)
}

func (s *rawSubscription) close() {
	s.stop()
	s.conn.Close()
}

func (s *rawSubscription) handshake(like *nats.Conn, subject string) error {
	address, err := url.Parse(like.ConnectedUrl())
	if err != nil || address.Scheme != "nats" && address.Scheme != "tls" {
		return errors.New("the connection is not a plain NATS connection")
	}
	if like.Opts.TLSHandshakeFirst {
		if err := s.secure(like, address); err != nil {
			return err
		}
	}
	line, err := s.reader.ReadSlice('\n')
	if err != nil {
		return err
	}
	var info struct{ Nonce string }
	if err := json.Unmarshal(bytes.TrimPrefix(line, []byte("INFO")), &info); err != nil {
		return err
	}
	if _, err := like.TLSConnectionState(); !errors.Is(err, nats.ErrConnectionNotTLS) && !like.Opts.TLSHandshakeFirst {
		if err := s.secure(like, address); err != nil {
			return err
		}
	}
	connect, err := connectOptions(&like.Opts, address.User, info.Nonce)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(s.conn, "CONNECT %s\r\nSUB %s 1\r\nPING\r\n", connect, subject); err != nil {
		return err
	}
	for !bytes.HasPrefix(line, []byte("PONG")) && err == nil {
		line, err = s.line()
	}
	return err
}

// secure turns on TLS, and verifies the server as the other connection did.
func (s *rawSubscription) secure(like *nats.Conn, address *url.URL) error {
	state, err := like.TLSConnectionState()
	if err != nil {
		return err
	}
	config, err := TLSConfig(&like.Opts)
	if err != nil {
		return err
	}
	config.ServerName = cmp.Or(config.ServerName, state.ServerName, address.Hostname())
	s.use(tls.Client(s.conn, config))
	return nil
}

// TLSConfig returns the TLS configuration of a NATS connection, with its certificates.
func TLSConfig(o *nats.Options) (config *tls.Config, err error) {
	if config = o.TLSConfig.Clone(); config == nil {
		config = &tls.Config{}
	}
	if o.TLSCertCB != nil {
		certificate, err := o.TLSCertCB()
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	if o.RootCAsCB != nil {
		config.RootCAs, err = o.RootCAsCB()
	}
	return config, err
}

func connectOptions(o *nats.Options, user *url.Userinfo, nonce string) ([]byte, error) {
	connect := map[string]any{
		"verbose": false, "headers": true, "protocol": 1, "name": o.Name,
		"user": o.User, "pass": o.Password, "auth_token": o.Token, "nkey": o.Nkey,
	}
	if password, has := user.Password(); has {
		connect["user"], connect["pass"] = user.Username(), password
	} else if user != nil {
		connect["auth_token"] = user.Username()
	}
	if o.UserJWT != nil {
		jwt, err := o.UserJWT()
		if err != nil {
			return nil, err
		}
		connect["jwt"] = jwt
	}
	if o.SignatureCB != nil {
		signature, err := o.SignatureCB([]byte(nonce))
		if err != nil {
			return nil, err
		}
		connect["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	}
	return json.Marshal(connect)
}

// line returns the next line of the protocol. It responds to a ping, and turns -ERR into an error.
func (s *rawSubscription) line() ([]byte, error) {
	line, err := s.reader.ReadSlice('\n')
	switch {
	case err != nil:
	case bytes.HasPrefix(line, []byte("PING")):
		_, err = io.WriteString(s.conn, "PONG\r\n")
	case bytes.HasPrefix(line, []byte("-ERR")):
		err = fmt.Errorf("the server responded %q", bytes.TrimSpace(line))
	}
	return line, err
}

// next fills in the subject, the header and the payload of the next message, and returns its reply
// subject. All are valid until the next call.
func (s *rawSubscription) next(m *migrateapi.Message) (reply []byte, err error) {
	var line []byte
	for !bytes.HasPrefix(line, []byte("MSG ")) && !bytes.HasPrefix(line, []byte("HMSG ")) {
		if line, err = s.line(); err != nil {
			return nil, err
		}
	}
	// MSG subject sid [reply] size, or HMSG subject sid [reply] header size
	s.buffer = append(s.buffer[:0], bytes.TrimRight(line, "\r\n")...)
	rest, size := cutNumber(s.buffer)
	header := 0
	if line[0] == 'H' {
		rest, header = cutNumber(rest)
	}
	if header < 0 || header > size || size > maxRawMessage {
		return nil, fmt.Errorf("the server sent the malformed line %q", s.buffer)
	}
	_, rest, _ = bytes.Cut(rest, []byte{' '})
	m.Subject, rest, _ = bytes.Cut(rest, []byte{' '})
	_, reply, _ = bytes.Cut(rest, []byte{' '})
	start := len(s.buffer)
	s.buffer = slices.Grow(s.buffer, size+2)[:start+size+2]
	m.Header, m.Payload = s.buffer[start:start+header], s.buffer[start+header:start+size]
	_, err = io.ReadFull(s.reader, s.buffer[start:])
	return bytes.TrimSpace(reply), err
}

// cutNumber removes the last field of a line. It returns -1 if the field is no number.
func cutNumber(line []byte) (rest []byte, number int) {
	at := bytes.LastIndexByte(line, ' ')
	number, err := strconv.Atoi(string(line[at+1:]))
	if at < 0 || err != nil {
		return nil, -1
	}
	return line[:at], number
}
