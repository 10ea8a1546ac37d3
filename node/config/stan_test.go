package config

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast/internal/stan/stanmap"
)

func loadStan(t *testing.T, text string) (*stanmap.Settings, error) {
	c, err := Load(write(t, "holdfast.toml", text, 0o600), Overrides{})
	if err != nil {
		return nil, err
	}
	return c.Stan.Settings(), nil
}

func TestTheStanTableTurnsStreamingOn(t *testing.T) {
	if s, err := loadStan(t, ""); s != nil || err != nil {
		t.Errorf("without the table: %+v, %v", s, err)
	}
	want := stanmap.DefaultSettings()
	want.Channels = map[string]stanmap.Overrides{}
	if s, err := loadStan(t, "[stan]"); err != nil || !reflect.DeepEqual(s, &want) {
		t.Errorf("with an empty table: %+v, %v", s, err)
	}
}

func TestStanLimits(t *testing.T) {
	s, err := loadStan(t, `[stan]
max_channels = 0
max_bytes = "5GB"
max_age = "1h"
hb_interval = "2s"
[stan.channels."Orders.>"]
max_age = 0
max_msgs = 7
`)
	if err != nil {
		t.Fatal(err)
	}
	if s.MaxChannels != 0 || s.HeartbeatInterval != 2*time.Second || s.LimitsOf("orders.new").MaxAge != time.Hour {
		t.Errorf("settings: %+v", s)
	}
	if got, want := s.LimitsOf("Orders.new"), (stanmap.Limits{MaxMsgs: 7, MaxBytes: 5 << 30, MaxSubs: 1000}); got != want {
		t.Errorf("limits of a channel: %+v, want %+v", got, want)
	}
}

func TestStanSizesAreExact(t *testing.T) {
	for size, want := range map[string]int64{"512KB": 512 << 10, "1.5MB": 3 << 19, "100B": 100, "0.1B": 1, "0KB": 0} {
		s, err := loadStan(t, "[stan]\nmax_bytes = '"+size+"'")
		if err != nil || s.Limits.MaxBytes != want {
			t.Errorf("%s: %+v, %v, want %d bytes", size, s, err, want)
		}
	}
}

func TestStanProblemsNameTheRemedy(t *testing.T) {
	for text, want := range map[string]string{
		`cluster_id = "a.b"`:                  "use only letters",
		`discover_prefix = "a.*"`:             "without wildcards",
		`hb_interval = 30`:                    `write "30s"`,
		`hb_timeout = "0s"`:                   "must be above 0",
		`max_age = "1 moon"`:                  `such as "45s"`,
		`max_age = "-1d"`:                     "must not be negative",
		`max_age = "1ms"`:                     "at least 100ms",
		`max_msgs = -1`:                       "0 for no limit",
		`max_bytes = "much"`:                  `such as "1GB"`,
		`replace_durable = "yes"`:             "true or false",
		`max_chanels = 1`:                     "max_channels",
		`channels = 1`:                        `[stan.channels."NAME"]`,
		`channels = {a = 1}`:                  "must be a table",
		"[stan.channels.a.b]\nmax_msgs = 1":   `write [stan.channels."a.b"]`,
		"[stan.channels.'a b']\nmax_msgs = 1": "the name of a channel",
	} {
		if _, err := loadStan(t, "[stan]\n"+text); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), ":2") {
			t.Errorf("%s: the error is %v, want line 2 and %q", text, err, want)
		}
	}
}
