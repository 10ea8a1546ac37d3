package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"holdfast/cli/internal/deploy/bundle"
)

// The steps that bring a bundle to a machine. The machine keeps one bundle, or the start of one, until a deployment is confirmed.

const (
	// queueTime is how much of the line an upload keeps in flight. The heartbeat and all steps wait behind it, and ssh by
	// itself would queue half a minute of a slow line.
	queueTime = 4 * time.Second
	// leastInFlight is two of ssh's largest packets, so that the line is busy while the first one is reported.
	leastInFlight = 64 << 10
)

// Received returns how many bytes of a bundle the machine has. It has all only if their checksum is right.
func (s *Session) Received(ctx context.Context, b *bundle.Bundle) (int, error) {
	output, err := s.run(ctx, nil, "received", b.Hash, strconv.Itoa(len(b.Content)))
	if err != nil {
		return 0, err
	}
	return parseSize(fields(output)["size"], b)
}

func parseSize(text string, b *bundle.Bundle) (int, error) {
	size, err := strconv.Atoi(text)
	if err != nil || size < 0 || size > len(b.Content) {
		return 0, fmt.Errorf("the machine reports %.40q bytes of a file that has %d", text, len(b.Content))
	}
	return size, nil
}

// Send uploads the bytes of a bundle that the machine lacks, and continues after a lost connection. It reports how many
// bytes the machine has, first at the start.
func (s *Session) Send(ctx context.Context, b *bundle.Bundle, progress func(size int)) error {
	return s.retry(ctx, func(c *connection) error {
		return s.converse(ctx, c, s.request("receive", b.Hash, strconv.Itoa(len(b.Content))), func(input io.Writer, lines *bufio.Scanner) error {
			return pace(b, input, lines, func(size int) {
				s.note(c, nil) // a long upload may lose many connections, and each loss has the whole timeout
				progress(size)
			})
		})
	})
}

// pace writes a bundle from the first size that the machine reports, and stays a little ahead of the later ones.
func pace(b *bundle.Bundle, input io.Writer, sizes *bufio.Scanner, progress func(size int)) error {
	type report struct {
		at   time.Time
		size int
	}
	var recent []report
	sent := 0
	for sizes.Scan() {
		size, err := parseSize(sizes.Text(), b)
		if err != nil {
			return err
		}
		progress(size)
		recent = append(recent, report{time.Now(), size})
		for time.Since(recent[0].at) > queueTime {
			recent = recent[1:]
		}
		sent = max(sent, size)
		limit := min(size+max(leastInFlight, size-recent[0].size), len(b.Content))
		if limit > sent {
			_, _ = input.Write(b.Content[sent:limit]) // the exit code says why ssh has ended
			sent = limit
		}
	}
	return nil
}

// Offer lets the other machines of the site fetch a bundle that this one has, while meanwhile runs.
func (s *Session) Offer(ctx context.Context, b *bundle.Bundle, meanwhile func()) error {
	offered := false
	err := s.retry(ctx, func(c *connection) error {
		return s.converse(ctx, c, s.request("offer", b.Hash), func(_ io.Writer, lines *bufio.Scanner) error {
			if lines.Scan() {
				offered = true
				meanwhile()
			}
			return nil
		})
	})
	if err == nil && !offered {
		return errors.New("its holdfast has not offered the file")
	}
	return err
}

// Fetch gets a bundle from the machine of the site that offers it.
func (s *Session) Fetch(ctx context.Context, b *bundle.Bundle, host string) error {
	_, err := s.run(ctx, nil, "fetch", b.Hash, strconv.Itoa(len(b.Content)), net.JoinHostPort(host, bundle.Port))
	return err
}
