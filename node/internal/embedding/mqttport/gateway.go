package mqttport

import (
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/serving/broker/device"
)

// gatewayPoll is the time between two looks at the Service, while the gateway may have connections.
const gatewayPoll = 100 * time.Millisecond

// gatewayUse lets a Port close the gateway's connections before the broker gets its first. The server cannot tell them apart.
type gatewayUse struct {
	isUsed   atomic.Bool
	handing  sync.RWMutex // shared while a connection goes to the gateway
	retiring sync.Mutex
}

// useGateway calls hand, unless the time of the gateway is over.
func (p *Port) useGateway(hand func()) (isHanded bool) {
	g := &p.gateway
	g.handing.RLock()
	defer g.handing.RUnlock()
	if !g.isUsed.Swap(true) {
		go p.watchGateway()
	}
	if p.opts.Service() != device.Gateway {
		return false
	}
	hand()
	return true
}

func (p *Port) watchGateway() {
	for p.gateway.isUsed.Load() && !isDone(p.stopping) {
		time.Sleep(gatewayPoll)
		if service := p.opts.Service(); service == device.Converting || service == device.Broker {
			p.retireGateway()
		}
	}
}

// retireGateway closes the connections of the gateway, which then publishes their wills.
func (p *Port) retireGateway() {
	g := &p.gateway
	g.retiring.Lock()
	defer g.retiring.Unlock()
	if !g.isUsed.Load() {
		return
	}
	p.opts.Logger.Info("closing the connections of the MQTT gateway, because the upgrade is finalized; devices reconnect")
	_ = disconnectGateway(p.nats.Load()) // at once, because a TLS handshake may delay the next call
	g.handing.Lock()
	defer g.handing.Unlock()
	_ = disconnectGateway(p.nats.Load()) // it fails only for invalid options
	g.isUsed.Store(false)
}

// IsGatewayOpen reports whether the gateway may have connections that this Port has given it.
func (p *Port) IsGatewayOpen() bool { return p.gateway.isUsed.Load() }
