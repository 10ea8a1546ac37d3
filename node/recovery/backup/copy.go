package backup

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// Copy passes a backup from a node on to w, and checks each block first. It reports its progress.
// After an error, w lacks the end of the backup.
func Copy(w io.Writer, node io.Reader, report io.Writer) (Header, error) {
	r, err := NewReader(node)
	if err != nil {
		return Header{}, fmt.Errorf("read the node's response: %w", err)
	}
	return r.Header, r.copyTo(w, report)
}

func (r *Reader) copyTo(w, report io.Writer) error {
	r.Header.announce(report)
	progress := NewProgress(report, "copied", r.Header.Bytes)
	if _, err := w.Write(append(newPreamble(r.Header.Level), r.block...)); err != nil {
		return err
	}
	for ended := false; !ended; {
		frame, err := r.nextFrame()
		switch ended = err == io.EOF; {
		case errors.Is(err, ErrTruncated):
			return connectionEnded(r.offset)
		case err != nil && !ended:
			return err
		}
		if _, err := w.Write(r.block); err != nil {
			return err
		}
		var h zstd.Header
		if !ended && h.Decode(frame) == nil {
			progress.Add(int64(h.FrameContentSize))
		}
	}
	progress.Finish()
	fmt.Fprintf(report, "the backup has %d bytes\n", r.offset)
	return nil
}

func connectionEnded(bytes int64) error {
	return fmt.Errorf("the connection to the node ended after %d bytes: the node stopped, or gave up because the output stalled for %s or took less than %d KiB/s; its log says which",
		bytes, stallTimeout, slowestRate>>10)
}

func gaveUp(reason []byte) error { return fmt.Errorf("the node gave up the backup: %q", reason) }
