package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestARateLimitNeedsAClientOrAUserAndARate(t *testing.T) {
	for table, want := range map[string]string{
		"client = 'pump-*'\nmax_messages_per_s = 10":     "<nil>",
		"user = 'sensors'\nmax_messages_per_s = 1000000": "<nil>",
		"client = ''\nmax_messages_per_s = 10":           ":1: this [[rate_limit]] names nobody",
		"client = 'a'":                                   ":1: this [[rate_limit]] needs max_messages_per_s",
		"client = 'a'\nmax_messages_per_s = 1000001":     ":3: this [[rate_limit]] needs max_messages_per_s",
		"client = 'a'\nmax_messages_per_s = 0":           "remove the table for no limit",
		"client = 'a'\nmax_messages_per_s = 0.5":         "a whole number",
	} {
		_, err := Load(write(t, "holdfast.toml", "[[rate_limit]]\n"+table, 0o600), Overrides{})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "\n") {
			t.Errorf("%q: got %v, want %q", table, err, want)
		}
	}
}
