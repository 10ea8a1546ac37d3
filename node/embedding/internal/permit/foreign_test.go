package permit

import (
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

func TestAUserIsDeniedOnlyTheOwnRequestsThatItCouldSendWithoutNamingThem(t *testing.T) {
	const (
		migrate = "$JS.API.STREAM.MIGRATE.> $JS.*.API.STREAM.MIGRATE.> "
		resend  = "$JS.API.HOLDFAST.> $JS.*.API.HOLDFAST.> "
		claim   = "$JS.holdfast-stan.API.> "
		tunnel  = "$JS.*.API.TUNNEL.> "
	)
	list := func(text string) []string {
		if text == "" {
			return nil
		}
		return strings.Fields(text)
	}
	for _, c := range []struct{ allow, deny, subscribe, wantPublish, wantSubscribe string }{
		{subscribe: "a"},
		{deny: "pay.>", wantPublish: migrate + resend + claim + tunnel, wantSubscribe: tunnel},
		{deny: "$JS.>", subscribe: "_INBOX.>"},
		{allow: "sensors.> $SYS.REQ.>", subscribe: ">", wantSubscribe: tunnel},
		{allow: "$JS.API.>", subscribe: "_INBOX.>", wantPublish: "$JS.API.STREAM.MIGRATE.> $JS.*.API.STREAM.MIGRATE.> " + resend + tunnel},
		{allow: "> $JS.API.STREAM.MIGRATE.*.ORDERS", wantPublish: resend + claim + tunnel, wantSubscribe: tunnel},
		{allow: "> $JS.north.API.TUNNEL.> $JS.holdfast-stan.API.CLAIM.x", wantPublish: migrate + resend},
	} {
		publish, subscribe := OwnDenials(&server.Permissions{
			Publish:   &server.SubjectPermission{Allow: list(c.allow), Deny: list(c.deny)},
			Subscribe: &server.SubjectPermission{Allow: list(c.subscribe)},
		})
		if !slices.Equal(publish, list(c.wantPublish)) || !slices.Equal(subscribe, list(c.wantSubscribe)) {
			t.Errorf("%+v: the denials are %q and %q", c, publish, subscribe)
		}
	}
}

func TestADenialInTheSpellingOfMQTTAlsoDeniesItsSubjects(t *testing.T) {
	for written, meant := range map[string][]string{
		"secret/#": {"secret.>", "secret"}, "secret.#": {"secret.>", "secret"}, "a/+/key q": {"a.*.key q"}, "#": {">"},
		"secret/door": {"secret.door"}, "secret.>": nil, "files.a/b.>": nil, "a./.b": nil,
	} {
		if got := WithTopics([]string{written}); !slices.Equal(got, append([]string{written}, meant...)) {
			t.Errorf("%q denies %q", written, got)
		}
	}
}
