package permit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
)

// ownRequests carry the requests of JetStream, MQTT and NATS Streaming. A wildcard as the first token does not open them.
var ownRequests = []string{"$JS.>", "$JSC.>", "$MQTT.JSA.>", "$MQTT.sess.>", "$MQTT.qos2.>", "_STAN.>"}

// ownSubjects adds those of buckets and of MQTT's messages. Subscribers are not denied these, because the denial would drop
// their own reads.
var ownSubjects = append([]string{"$KV.>", "$O.>", "$OBJ.>", "$MQTT.>"}, ownRequests...)

// management is what stays closed of ownSubjects for a user who may use every stream, consumer and bucket.
var management = []string{
	api + "STREAM.CREATE.>", api + "STREAM.UPDATE.>", api + "STREAM.DELETE.>", api + "STREAM.MSG.DELETE.>",
	api + "STREAM.SNAPSHOT.>", api + "STREAM.RESTORE.>", api + "STREAM.CANCEL_MOVE.>", api + "*.LEADER.>", api + "*.PEER.>",
	api + "CONSUMER.PAUSE.>", api + "META.>", api + "SERVER.>", api + "ACCOUNT.>",
	"$JS.*.API.>", "$JS.SNAPSHOT.>", "$JS.EVENT.>", "$JS.S.>", "$JS.M.>", "$JSC.>", "$OBJ.>", "$MQTT.>", "_STAN.>",
}

func beginsWithWildcard(subject string) bool {
	first, _, _ := strings.Cut(subject, ".")
	return isWildcard(first)
}

// narrowWildcards takes ownSubjects out of the subjects that begin with a wildcard.
func (g *grants) narrowWildcards(u *config.User) error {
	for _, subject := range u.Subscribe {
		// The server compares a consumer's deliveries with the denials under their stored subjects, and not under the inbox.
		if (beginsWithWildcard(subject) || server.SubjectsCollide(subject, privateInboxes)) && !slices.Contains(u.Read, "*") {
			return fmt.Errorf(`subscribe %q could receive the messages of any stream or bucket, also while other users read them; `+
				`name the first token, as in "orders.>", or set read = ["*"]`, subject)
		}
	}
	if slices.ContainsFunc(u.Subscribe, beginsWithWildcard) {
		g.subscribe.Deny = append(g.subscribe.Deny, ownRequests...)
	}
	if i := slices.IndexFunc(u.Publish, beginsWithWildcard); i >= 0 {
		usesNothing := len(u.Consume)+len(u.Read)+len(u.ReadBuckets)+len(u.WriteBuckets) == 0
		usesEverything := slices.Contains(u.Consume, "*/*") && slices.Contains(u.Read, "*") && slices.Equal(u.WriteBuckets, []string{"*"})
		switch {
		case usesNothing:
			g.publish.Deny = append(g.publish.Deny, ownSubjects...)
		case usesEverything:
			g.publish.Deny = append(g.publish.Deny, management...)
		default:
			return fmt.Errorf(`publish %q begins with a wildcard, so it would open every stream's consumers and buckets; `+
				`name the first token, as in "orders.>", or set read = ["*"], consume = ["*/*"] and write_buckets = ["*"]`, u.Publish[i])
		}
	}
	return errors.Join(checkEffect("publish", u.Publish, g.publish.Deny), checkEffect("subscribe", u.Subscribe, g.subscribe.Deny))
}

// checkEffect refuses a subject that a denial covers completely.
func checkEffect(key string, subjects, denials []string) error {
	for _, subject := range subjects {
		for _, denied := range denials {
			if server.SubjectMatchesFilter(subject, denied) {
				return fmt.Errorf("%s %q has no effect, because this user is denied %s; remove it, or set admin = true", key, subject, denied)
			}
		}
	}
	return nil
}
