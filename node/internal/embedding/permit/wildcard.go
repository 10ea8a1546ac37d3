package permit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
)

// ownSubjects carry the requests and the data of JetStream, MQTT and NATS Streaming. A wildcard as the first token
// does not open them.
var ownSubjects = []string{"$JS.>", "$JSC.>", "$KV.>", "$O.>", "$OBJ.>", "$MQTT.>", "_STAN.>"}

// management is what stays closed of ownSubjects for a user who may use every stream, consumer and key-value bucket.
var management = []string{
	api + "STREAM.CREATE.>", api + "STREAM.UPDATE.>", api + "STREAM.DELETE.>", api + "STREAM.PURGE.>", api + "STREAM.MSG.DELETE.>",
	api + "STREAM.SNAPSHOT.>", api + "STREAM.RESTORE.>", api + "STREAM.CANCEL_MOVE.>", api + "*.LEADER.>", api + "*.PEER.>",
	api + "CONSUMER.PAUSE.>", api + "META.>", api + "SERVER.>", api + "ACCOUNT.>", api + "HOLDFAST.>",
	"$JS.*.API.>", "$JS.SNAPSHOT.>", "$JS.EVENT.>", "$JS.S.>", "$JS.M.>", "$JSC.>", "$O.>", "$OBJ.>", "$MQTT.>", "_STAN.>",
}

func beginsWithWildcard(subject string) bool {
	first, _, _ := strings.Cut(subject, ".")
	return first == "*" || first == ">"
}

// narrowWildcards takes ownSubjects out of the subjects that begin with a wildcard.
func (g *grants) narrowWildcards(u *config.User) error {
	if slices.ContainsFunc(u.Subscribe, beginsWithWildcard) {
		named := slices.DeleteFunc(slices.Clone(u.Subscribe), beginsWithWildcard)
		for _, subject := range ownSubjects {
			if !overlaps(named, subject) {
				g.subscribe.Deny = append(g.subscribe.Deny, subject)
			} else if overlaps(u.Subscribe, subject) {
				return fmt.Errorf("subscribe has a subject that begins with a wildcard, which leaves out %s; name the first token of each subject", subject)
			}
		}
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
	for _, subject := range u.Publish {
		for _, denied := range g.publish.Deny {
			if server.SubjectMatchesFilter(subject, denied) && !beginsWithWildcard(subject) {
				return fmt.Errorf("publish %q has no effect, because this user is denied %s; remove it, or set admin = true", subject, denied)
			}
		}
	}
	return nil
}
