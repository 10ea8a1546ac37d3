package sitelink

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// DefaultDomain is the JetStream domain of a hub that names none.
const DefaultDomain = "hub"

// reservedNames are tokens that have a meaning of their own after $JS.
var reservedNames = []string{"API", "ACK", "FC", "SNAPSHOT", "EVENT", "S", "M", "holdfast-stan"}

// IsReserved reports whether the subjects of a site with that name would overlap those of JetStream.
func IsReserved(site string) bool { return slices.Contains(reservedNames, site) }

// Login returns the name of a site's user at the hub. No [[user]] table can have a name with a dot.
func Login(site string) string { return "site." + site }

// InboxPrefix returns the inbox prefix with which a client of the hub gets responses from a site.
func InboxPrefix(site string) string { return "_SITE." + site }

// Direction tells which end is the origin of a copy.
type Direction struct{ consumerPrefix, deliverPrefix string }

// The two directions.
var (
	ToSite = Direction{"to-", "$JS.M."}
	ToHub  = Direction{"from-", "$JS.S."}
)

// Copy is one stream that crosses the link.
type Copy struct {
	Direction
	Site   string
	Stream string   // at the origin
	Filter []string // none: every subject
}

// CopyOf returns the copy that uses a consumer, without its filter. It returns false for any other consumer.
func CopyOf(stream, consumer, deliverSubject string) (Copy, bool) {
	for _, direction := range []Direction{ToSite, ToHub} {
		site, named := strings.CutPrefix(consumer, direction.consumerPrefix)
		c := Copy{Direction: direction, Site: site, Stream: stream}
		if named && c.deliverSubject() == deliverSubject {
			return c, true
		}
	}
	return Copy{}, false
}

// CopyOfSource is CopyOf for a mirror or a source, which may be nil.
func CopyOfSource(source *server.StreamSource) (Copy, bool) {
	if source == nil || source.Consumer == nil {
		return Copy{}, false
	}
	return CopyOf(source.Name, source.Consumer.Name, source.Consumer.DeliverSubject)
}

func (c Copy) consumerName() string   { return c.consumerPrefix + c.Site }
func (c Copy) deliverSubject() string { return c.deliverPrefix + c.Site + "." + c.Stream }

// Consumer returns the consumer at the origin. It begins with the origin's first message.
func (c Copy) Consumer() *server.ConsumerConfig {
	config := &server.ConsumerConfig{
		Name: c.consumerName(), Durable: c.consumerName(), DeliverSubject: c.deliverSubject(),
		AckPolicy: server.AckFlowControl, FlowControl: true, Heartbeat: time.Minute, // a large message may take that long on a slow line
	}
	if len(c.Filter) == 1 {
		config.FilterSubject = c.Filter[0]
	} else {
		config.FilterSubjects = c.Filter
	}
	return config
}

// Source returns the mirror or the source at the receiving end. It lacks the filter, because a source with another
// filter is a new source, and would copy every message again.
func (c Copy) Source(originDomain string) *server.StreamSource {
	return &server.StreamSource{
		Name: c.Stream, External: &server.ExternalStream{ApiPrefix: apiOf(originDomain)},
		Consumer: &server.StreamConsumerSource{Name: c.consumerName(), DeliverSubject: c.deliverSubject()},
	}
}

// FilterKey returns the key under which the metadata of the hub's stream has the filter, as subjects with spaces
// between them. The hub cannot rely on the consumer at the site.
func (c Copy) FilterKey() string { return "holdfast.collect." + c.Site + "." + c.Stream }

// FollowsDeletes reports whether the site receives a whole bucket or object store, and so may list its subjects.
func (c Copy) FollowsDeletes() bool {
	return c.Direction == ToSite && len(c.Filter) == 0 && IsBucket(c.Stream)
}

// IsBucket reports whether a stream has the name of a key-value bucket or of an object store.
func IsBucket(stream string) bool {
	return strings.HasPrefix(stream, "KV_") || strings.HasPrefix(stream, "OBJ_")
}

// ReplyPrefix returns the beginning of the reply subjects for requests to the origin. One token follows. It is the
// format of js_api_reply_v2 in nats-server, which has a hash of the account in place of the underscore.
func (c Copy) ReplyPrefix(ownDomain string) string {
	return "$JSC.R." + ownDomain + "._." + c.Stream + "." + c.consumerName() + "."
}

func apiOf(domain string) string { return "$JS." + domain + ".API" }

// Port is where and how a member of a hub accepts sites.
type Port struct {
	Domain string
	Host   string // on which it listens
	Number int    // 0: any free one
	// Chain has the member's certificate first, each in DER form.
	Chain [][]byte
}
