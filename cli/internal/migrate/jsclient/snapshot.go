package jsclient

import (
	"archive/tar"
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/archive"
	"github.com/nats-io/nats.go"

	"holdfast/internal/migrateapi"
	"holdfast/protocol"
)

// hasArchives reports whether the server's backups list messages. Before nats-server 2.15 a backup
// is a tar archive of the store's files.
func (c *Client) hasArchives() bool {
	var major, minor int
	_, err := fmt.Sscanf(c.conn.ConnectedServerVersion(), "%d.%d", &major, &minor)
	return err == nil && (major > 2 || minor >= 15)
}

// snapshot reads the chunks of a backup, and acknowledges each when it begins to read it.
type snapshot struct {
	ctx     context.Context
	client  *Client
	sub     *nats.Subscription
	subject string
	chunk   []byte
}

// openSnapshot starts a backup. It returns the decompressed bytes, and a function that ends the backup.
func (c *Client) openSnapshot(ctx context.Context, stream string, consumers bool) (*bufio.Reader, func() error, error) {
	s := &snapshot{ctx: ctx, client: c, subject: fmt.Sprintf(server.JSApiStreamSnapshotT, stream)}
	var err error
	if s.sub, err = c.conn.SubscribeSync(c.conn.NewInbox()); err != nil {
		return nil, nil, err
	}
	request := server.JSApiStreamSnapshotRequest{DeliverSubject: s.sub.Subject, NoConsumers: !consumers}
	if err := c.Request(ctx, s.subject, request, &server.JSApiStreamSnapshotResponse{}); err != nil {
		if errors.Is(err, nats.ErrPermissionViolation) {
			c.noSnapshots.Store(true)
		}
		return nil, nil, errors.Join(err, s.sub.Unsubscribe())
	}
	return bufio.NewReaderSize(s2.NewReader(s), 64<<10), s.sub.Unsubscribe, nil
}

func (s *snapshot) Read(p []byte) (int, error) {
	if len(s.chunk) == 0 {
		m, err := s.client.Next(s.ctx, s.sub, s.subject)
		if err != nil {
			return 0, err
		}
		if len(m.Data) == 0 {
			return 0, io.EOF
		}
		if s.chunk = m.Data; m.Reply != "" {
			if err := m.Respond(nil); err != nil {
				return 0, err
			}
		}
	}
	n := copy(p, s.chunk)
	s.chunk = s.chunk[n:]
	return n, nil
}

// readSnapshot reads the messages of a backup in the format of nats-server 2.15.
func (c *Client) readSnapshot(ctx context.Context, stream string, at *cursor) error {
	content, end, err := c.openSnapshot(ctx, stream, false)
	if err != nil {
		return err
	}
	defer end()
	entries := archive.NewReader(content)
	var m migrateapi.Message
	var buffer []byte
	for !at.done() {
		entry, err := entries.Next()
		if err != nil {
			return err
		}
		if entry.Sequence < at.next {
			continue
		}
		if entry.HeaderSize < 0 || entry.PayloadSize < 0 || max(entry.HeaderSize, entry.PayloadSize) > maxRawMessage {
			return fmt.Errorf("message %d of the backup is too large", entry.Sequence)
		}
		size := int(entry.HeaderSize + entry.PayloadSize)
		buffer = slices.Grow(buffer[:0], size)[:size]
		if _, err := io.ReadFull(entries, buffer); err != nil {
			return err
		}
		m.Seq, m.Timestamp, m.Subject = entry.Sequence, entry.Timestamp, append(m.Subject[:0], entry.Name...)
		m.Header, m.Payload = buffer[:entry.HeaderSize], buffer[entry.HeaderSize:]
		at.take(&m)
	}
	return nil
}

// maxConsumerState bounds the bytes of one consumer's state in a backup.
const maxConsumerState = 256 << 20

// ConsumerStates returns the states of those of the named consumers that a backup shows. Only a
// backup lists the unacknowledged messages, but not every stream has one, and a cluster of
// nats-server 2.15 leaves the lists out. Before 2.15 the states follow the messages, so the whole
// stream is transferred.
func (c *Client) ConsumerStates(ctx context.Context, stream string, names []string) (map[string]*server.ConsumerState, error) {
	if c.noSnapshots.Load() {
		return nil, nil
	}
	content, end, err := c.openSnapshot(ctx, stream, true)
	if HasCode(err, server.JSStreamSnapshotErrF) || errors.Is(err, nats.ErrPermissionViolation) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer end()
	read, states := readTarStates, make(map[string]*server.ConsumerState)
	if magic, _ := content.Peek(len(archive.MagicBytes)); string(magic) == archive.MagicBytes {
		read = readArchiveStates
	}
	if err := read(content, names, states); err != nil && err != io.EOF && ctx.Err() == nil {
		return nil, fmt.Errorf("read the states of the consumers: %w: %w", ErrInterrupted, err)
	}
	return states, ctx.Err()
}

func readArchiveStates(content io.Reader, names []string, states map[string]*server.ConsumerState) error {
	for entries := archive.NewReader(content); ; {
		entry, err := entries.Next()
		if err != nil || entry.Sequence > 0 {
			return err
		}
		if name, ok := strings.CutPrefix(entry.Name, "consumers/"); ok && slices.Contains(names, name) {
			var consumer server.SnapshotConsumerState
			if err := json.NewDecoder(io.LimitReader(entries, maxConsumerState)).Decode(&consumer); err != nil {
				return err
			}
			states[name] = consumer.ConsumerState
		}
	}
}

func readTarStates(content io.Reader, names []string, states map[string]*server.ConsumerState) error {
	for files := tar.NewReader(content); ; {
		file, err := files.Next()
		if err != nil {
			return err
		}
		directory, base := path.Split(strings.ReplaceAll(file.Name, `\`, "/"))
		if name := path.Base(directory); base == "o.dat" && slices.Contains(names, name) {
			data, err := io.ReadAll(io.LimitReader(files, maxConsumerState))
			if err != nil {
				return err
			}
			states[name] = decodeState(data)
		}
	}
}

// decodeState decodes version 2 of a consumer's state file. It returns nil for anything else.
// Sequences are relative to the ack floor, and times are seconds before a base time.
func decodeState(data []byte) *server.ConsumerState {
	const magic, version = 22, 2
	r := protocol.Reader{Rest: data}
	if r.Byte() != magic || r.Byte() != version {
		return nil
	}
	signed := func() int64 {
		n, size := binary.Varint(r.Rest)
		if size <= 0 {
			r.Fail()
			return 0
		}
		r.Rest = r.Rest[size:]
		return n
	}
	state := &server.ConsumerState{Pending: make(map[uint64]*server.Pending), Redelivered: make(map[uint64]uint64)}
	state.AckFloor = server.SequencePair{Consumer: r.Uvarint(), Stream: r.Uvarint()}
	state.Delivered = server.SequencePair{Consumer: r.Uvarint(), Stream: r.Uvarint()}
	if left := r.Uvarint(); left > 0 {
		for base := signed(); left > 0 && !r.Failed(); left-- {
			seq, consumerSeq := state.AckFloor.Stream+r.Uvarint(), state.AckFloor.Consumer+r.Uvarint()
			state.Pending[seq] = &server.Pending{Sequence: consumerSeq, Timestamp: (base - signed()) * int64(time.Second)}
		}
	}
	for left := r.Uvarint(); left > 0 && !r.Failed(); left-- {
		seq := state.AckFloor.Stream + r.Uvarint()
		state.Redelivered[seq] = r.Uvarint()
	}
	if r.Failed() {
		return nil
	}
	return state
}
