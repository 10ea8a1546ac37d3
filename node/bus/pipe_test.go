package bus

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func TestAPipeDeliversEverythingThatWasWrittenBeforeItClosed(t *testing.T) {
	p, sent := newPipe(), make([]byte, 3*pipeBytes+17)
	_, _ = rand.Read(sent)
	go func() {
		defer p.close()
		taken := p.tryWrite(sent)
		if n, err := p.write(sent[taken:]); err != nil || taken != pipeBytes || taken+n != len(sent) {
			t.Errorf("took %d and then %d bytes: %v", taken, n, err)
		}
	}()
	got, err := io.ReadAll(&serverConn{link: &linkConn{toServer: p}})
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("got %d of %d bytes, or other ones: %v", len(got), len(sent), err)
	}
}

// The server relies on both to give up a link that does not read.
func TestAWriteToAFullPipeEnds(t *testing.T) {
	for want, end := range map[error]func(*pipe){
		os.ErrDeadlineExceeded: func(p *pipe) { p.setDeadline(time.Now().Add(time.Millisecond)) },
		net.ErrClosed:          (*pipe).close,
	} {
		p := newPipe()
		p.tryWrite(make([]byte, pipeBytes))
		go end(p)
		if n, err := p.write([]byte("more")); n != 0 || !errors.Is(err, want) {
			t.Errorf("wrote %d bytes: %v, want %v", n, err, want)
		}
	}
}
