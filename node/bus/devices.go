package bus

import (
	"bytes"
	"hash/maphash"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/embedding/natsprivate"
)

// A publish whose message does not arrive is forgotten after one or two generations. Each ends after deviceTime, or with
// maxPublishes different messages.
const (
	deviceTime   = 30 * time.Second
	maxPublishes = 1 << 16
)

// devices knows which MQTT client has published a message of a local subscription. The message does not say so. The
// server shows each publish to a watcher before it sends the message to the link, and the content joins the two.
type devices struct {
	// watching guards the next three fields. The server's goroutines never wait for it, because it is held while
	// the account is locked.
	watching sync.Mutex
	host     *server.Server // nil without MQTT
	account  *server.Account
	stops    map[subscription]func() // of the watchers; each is nil until there is a host

	mu         sync.Mutex
	young, old map[messageHash][]natsprivate.MQTTPublish // the oldest publish first
	agedAt     time.Time
}

type messageHash [2]uint64

var hashSeed = maphash.MakeSeed()

// attach begins to watch the present and future subscriptions.
func (ds *devices) attach(host *server.Server, account *server.Account) {
	if natsprivate.CurrentOptions(host).MQTT.Port == 0 {
		return
	}
	ds.watching.Lock()
	defer ds.watching.Unlock()
	ds.host, ds.account = host, account
	for s := range ds.stops {
		ds.start(s)
	}
}

// watch follows a new local subscription. No device publishes readings to the subjects of the system.
func (ds *devices) watch(s subscription) {
	ds.watching.Lock()
	defer ds.watching.Unlock()
	if _, known := ds.stops[s]; known || !s.valid() || s.subject[0] == '$' {
		return
	}
	if ds.stops == nil {
		ds.stops = map[subscription]func(){}
	}
	ds.stops[s] = nil
	ds.start(s)
}

func (ds *devices) start(s subscription) {
	if ds.host != nil && ds.stops[s] == nil {
		ds.stops[s] = natsprivate.WatchMQTT(ds.host, ds.account, s.subject, ds.see)
	}
}

func (ds *devices) unwatch(s subscription) {
	ds.watching.Lock()
	defer ds.watching.Unlock()
	if stop := ds.stops[s]; stop != nil {
		stop()
	}
	delete(ds.stops, s)
}

// close ends all watchers.
func (ds *devices) close() {
	ds.watching.Lock()
	defer ds.watching.Unlock()
	for _, stop := range ds.stops {
		if stop != nil {
			stop()
		}
	}
	ds.host, ds.stops = nil, nil
}

func (ds *devices) see(from natsprivate.MQTTPublish, subject string, message []byte) {
	_, payload, _ := bytes.Cut(message, []byte("\r\n\r\n"))
	hash := messageHash{maphash.String(hashSeed, subject), maphash.Bytes(hashSeed, payload)}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if age := time.Since(ds.agedAt); age > deviceTime || len(ds.young) >= maxPublishes {
		ds.young, ds.old, ds.agedAt = map[messageHash][]natsprivate.MQTTPublish{}, ds.young, time.Now()
		if age > 2*deviceTime {
			ds.old = nil
		}
	}
	equal := ds.young[hash]
	if len(equal) == 0 || equal[len(equal)-1] != from { // the watchers of overlapping subscriptions see one publish
		ds.young[hash] = append(equal, from)
	}
}

// DeviceOf returns the MQTT client of this server that has published a message with QoS 1 or 2: its client ID, the number
// of its connection, the packet ID and the flag DUP. The packet ID is 0 if the client is unknown. Call it once for each such
// message of a local subscription. Any goroutine.
func (l *Link) DeviceOf(subject, payload []byte) (client string, connection uint64, packet uint16, repeats bool) {
	ds, hash := &l.devices, messageHash{maphash.Bytes(hashSeed, subject), maphash.Bytes(hashSeed, payload)}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, generation := range [...]map[messageHash][]natsprivate.MQTTPublish{ds.old, ds.young} {
		equal := generation[hash]
		switch len(equal) {
		case 0:
			continue
		case 1:
			delete(generation, hash)
		default:
			generation[hash] = equal[1:]
		}
		return equal[0].Client, equal[0].Connection, equal[0].Packet, equal[0].Repeats
	}
	return "", 0, 0, false
}
