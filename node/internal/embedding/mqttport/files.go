package mqttport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"

	"holdfast/internal/host/ports"
	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
)

// Files are the rules of mqtt.include, and their place in the node. They never change.
type Files struct {
	*access.Rules
	Account string // as the server knows it
	// Internal has the prefixes of further subjects that are out of the devices' reach.
	Internal []string
}

// at returns the rules of a socket, or nil. f may be nil.
func (f *Files) at(socket conf.Socket) *access.Listener {
	if f == nil {
		return nil
	}
	return f.At(socket)
}

// Files returns the last argument of SetFiles.
func (p *Port) Files() *Files { return p.files.Load() }

// SetFiles opens and closes listeners, and ends the links that could not log in again. Files may be nil. After an error,
// only the listeners that it names are missing. The caller makes one call at a time.
func (p *Port) SetFiles(files *Files) (err error) {
	p.files.Store(files)
	open := p.closeUnlisted(files)
	var checks sync.WaitGroup
	for _, l := range p.allLinks() {
		if login, isOfFile := l.record.(*fileLogin); isOfFile {
			checks.Go(login.review) // a new hash may have to wait for its turn
		}
	}
	defer checks.Wait()
	if files == nil {
		return nil
	}
	for _, rules := range files.Listeners {
		if !open[rules.Socket] {
			err = errors.Join(err, p.openListener(rules))
		}
	}
	return err
}

func (p *Port) closeUnlisted(files *Files) (open map[conf.Socket]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	open = map[conf.Socket]bool{}
	var kept []*entrance
	for _, e := range p.entrances {
		if e.kind == filePort && files.at(e.socket) == nil {
			_ = e.listener.Close()
			continue
		}
		kept = append(kept, e)
		open[e.socket] = true
	}
	p.entrances = kept
	return open
}

func (p *Port) openListener(rules *access.Listener) error {
	listener, err := listen(rules.Family(), rules.Address(), rules.Interface)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s: %w; stop Mosquitto if it still runs", rules.Start.Place(), err)
	case err != nil && rules.IsOptional:
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", rules.Start.Place(), err)
	}
	p.opts.Logger.Info("listening for MQTT devices", "address", listener.Addr().String(),
		"tls", rules.TLSConfig != nil, "websocket", rules.IsWebSocket, "file", rules.Start.Place())
	p.open(&entrance{kind: filePort, listener: listener, socket: rules.Socket})
	return nil
}

// listen takes the name of a network interface, or "" for all.
func listen(network, address, device string) (net.Listener, error) {
	config := net.ListenConfig{KeepAlive: -1} // MQTT has its own, and the line may be metered
	if device != "" {
		config.Control = func(_, _ string, raw syscall.RawConn) (refusal error) {
			err := raw.Control(func(fd uintptr) { refusal = syscall.BindToDevice(int(fd), device) })
			return cmp.Or(err, refusal)
		}
	}
	listener, err := config.Listen(context.Background(), network, address)
	if err != nil {
		return nil, fmt.Errorf("listen for MQTT connections: %w", err)
	}
	return ports.FreeOnClose(listener), nil
}

// FileConnection is a device at a listener of the Files. The NATS server knows nothing of it.
type FileConnection struct {
	Socket     conf.Socket
	Host, User string
	HasTLS     bool
}

// FileConnections returns them in no order.
func (p *Port) FileConnections() (all []FileConnection) {
	for _, l := range p.allLinks() {
		if login, isOfFile := l.record.(*fileLogin); isOfFile {
			all = append(all, FileConnection{Socket: login.entrance.socket, Host: login.host, User: login.name, HasTLS: l.tcp == nil})
		}
	}
	return all
}

// FlawedCertificates describes the connected devices whose certificates Mosquitto would refuse. The result is sorted.
func (p *Port) FlawedCertificates() (devices []string) {
	for _, l := range p.allLinks() {
		login, isOfFile := l.record.(*fileLogin)
		if !isOfFile {
			continue
		}
		if flaw := login.rights.Load().identity.CertificateFlaw; flaw != "" {
			devices = append(devices, fmt.Sprintf("%s (%s)", login.host, flaw))
		}
	}
	slices.Sort(devices)
	return slices.Compact(devices)
}
