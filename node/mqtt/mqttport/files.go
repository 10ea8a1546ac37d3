package mqttport

import (
	"sync"

	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
)

// Files are the rules of mqtt.include, and their place in the node. They never change.
type Files struct {
	*access.Rules
	Account string // as the server knows it
	// Internal has the prefixes of further subjects that are out of the devices' reach.
	Internal []string
	// LockedPorts refuse anonymous clients against the files, because they have lost their users.
	LockedPorts []int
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
// only the listeners that it names are missing, and they open as soon as they can. A listener that waits for its interface is
// no error. The caller makes one call at a time.
func (p *Port) SetFiles(files *Files) error {
	p.files.Store(files)
	err := p.fileListeners.reload()
	var checks sync.WaitGroup
	for _, l := range p.allLinks() {
		if login, isOfFile := l.record.(*fileLogin); isOfFile {
			checks.Go(login.review) // a new hash may have to wait for its turn
		}
	}
	checks.Wait()
	return err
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
