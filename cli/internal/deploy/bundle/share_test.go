package bundle

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
)

func TestAFetchGetsOnlyTheNamedFileAndNoMoreThanItsSize(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go Serve(listener, "abc", io.NewSectionReader(strings.NewReader("release"), 0, 7))
	for _, c := range []struct {
		hash, want string
		size       int64
	}{{"abc", "release", 7}, {"abc", "rel", 3}, {"abc", "release", 8}, {"abd", "", 7}} {
		var got bytes.Buffer
		err := Fetch(t.Context(), listener.Addr().String(), c.hash, c.size, &got)
		if complete := int64(len(c.want)) == c.size; got.String() != c.want || complete != (err == nil) {
			t.Errorf("%d bytes of %s: got %q and %v", c.size, c.hash, &got, err)
		}
	}
}
