package natsmap

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

func TestAnOrderIsReadAndCutButNeverTakenFromAClient(t *testing.T) {
	plain := MarkRetained(AppendHeader(nil, 0, nil))
	order := Order{Log: 7, Host: math.MaxUint64, Connection: 1, Index: math.MaxUint64, Number: 300}
	if got := ReadOrder(WithOrder(plain, order)); got != order {
		t.Errorf("the order is %+v", got)
	}
	if got := CutOrder(WithOrder(plain, order)); !bytes.Equal(got, plain) {
		t.Errorf("a stream gets %q", got)
	}
	forged := WithOrigin(WithOrder(plain, order), 7, "a")
	Void(forged, func() bool { return true })
	if _, fromDevice := QoS(forged); fromDevice || ReadOrder(forged) != (Order{}) || HasOrigin(forged, 7, "a") || !IsRetained(forged) {
		t.Errorf("a client's header becomes %q", forged)
	}
}

func TestNarrowKeepsTheCommonSubjects(t *testing.T) {
	for _, test := range []struct{ pattern, filters, want string }{
		{">", "a.> b $JS.> _INBOX.>", "a.> b"},
		{"a.*.c", "*.b.> a.b a.*.d >", "a.b.c a.*.c"},
		{"a.>", "a * b.> *.b", "a a a.b"},
		{"$aws.>", "$aws.things.*", "$aws.things.*"},
	} {
		if got := strings.Join(Narrow(test.pattern, strings.Fields(test.filters)), " "); got != test.want {
			t.Errorf("%s within %s is %q, want %q", test.pattern, test.filters, got, test.want)
		}
	}
}
