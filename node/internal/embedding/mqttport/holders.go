package mqttport

import (
	"cmp"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/embedding/clientguard"
)

// filterBytes is about the RAM of a connected device's filter, in the broker and in the NATS server.
const filterBytes = 5 << 10

// Holders describes the memory of all links, in no order. A shared payload counts for each link that waits for it.
func (p *Port) Holders() (holders []clientguard.Holder) {
	for _, l := range p.allLinks() {
		login := l.Login()
		h := clientguard.Holder{
			IsMQTT: true, Account: cmp.Or(login.Account, server.DEFAULT_GLOBAL_ACCOUNT), User: login.User, Address: login.Address,
			Subscriptions: int(l.filters.Load()),
		}
		p.mu.Lock()
		h.Name = l.clientID
		p.mu.Unlock()
		l.mu.Lock()
		h.UnsentBytes = int64(l.unsent)
		h.Bytes = int64(h.Subscriptions)*filterBytes + h.UnsentBytes + int64(l.readAhead)
		l.mu.Unlock()
		holders = append(holders, h)
	}
	return holders
}
