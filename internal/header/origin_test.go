package header

import (
	"strings"
	"testing"
)

func blockOf(lines ...string) []byte {
	return []byte(version + crlf + strings.Join(lines, crlf) + crlf + crlf)
}

func TestOnlyAPositiveTimeUnderItsOwnNameCounts(t *testing.T) {
	for line, want := range map[string]int64{
		"Holdfast-Time: 17": 17, "Holdfast-Site-Holdfast-Time: 17": 0,
		"Holdfast-Time: -1": 0, "Holdfast-Time: noon": 0, "Holdfast-Time: 99999999999999999999": 0, "Time: 17": 0,
	} {
		if got, found := ClaimedTime(blockOf("A: 1", line)); got != want || found != (want != 0) {
			t.Errorf("%s: got %d, %v", line, got, found)
		}
	}
}

func TestSenderIsReadInEverySpelling(t *testing.T) {
	for want, lines := range map[string][]string{
		"":                      {"Holdfast-Site: shop1"},
		"anna":                  {"Holdfast-Site: shop1", "Holdfast-Sender: anna"},
		"a\n%zz%":               {"Holdfast-Sender: a%0A%zz%", "Holdfast-Sender-Client: boiler"},
		"bridge plant at shop1": {"Holdfast-Site: shop1", "Holdfast-Site-Holdfast-Sender-Bridge: plant"},
	} {
		if got := SenderOf(blockOf(lines...)).String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
