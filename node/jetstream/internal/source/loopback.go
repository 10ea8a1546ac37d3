package source

import (
	"bytes"

	"holdfast/node/internal/frontend"
)

// loopedMessage is on its way to a feed of this door, or from one to its API.
type loopedMessage struct {
	to *fetcher // nil: the API
	frontend.Message
}

// listen reports whether a feed of this door listens to deliveries on a subject
// that do not leave the door.
func (fs *Set) Listens(subject string) bool {
	f := fs.inboxes[subject]
	return f != nil && f.remote.local
}

// Intercept keeps a message for a feed of this door, if it is for one.
func (fs *Set) Intercept(subject, reply, header, payload []byte) bool {
	if len(fs.inboxes) == 0 {
		return false
	}
	f := fs.inboxes[string(subject)]
	if f == nil || !f.remote.local {
		return false
	}
	m := frontend.Message{Subject: bytes.Clone(subject), Reply: bytes.Clone(reply), Header: bytes.Clone(header), Payload: bytes.Clone(payload)}
	fs.looped = append(fs.looped, loopedMessage{to: f, Message: m})
	return true
}

// sendToOrigin sends a request or a flow control response to where the feed's origin is. The
// caller answers for the subject: the guard does not see it.
func (f *fetcher) sendToOrigin(subject, reply string, header, payload []byte) {
	if f.remote.local {
		m := frontend.Message{Subject: []byte(subject), Reply: []byte(reply), Header: header, Payload: payload}
		f.set.looped = append(f.set.looped, loopedMessage{Message: m})
		return
	}
	f.set.trusted.Publish([]byte(subject), []byte(reply), header, payload)
}

// runLoopback passes on what is between feeds and the door's own API.
func (fs *Set) runLoopback() {
	for len(fs.looped) > 0 {
		looped := fs.looped
		fs.looped = nil
		for i := range looped {
			switch m := &looped[i]; {
			case m.to == nil:
				fs.route(&m.Message)
			case !m.to.gone:
				m.to.handle(&m.Message)
			}
		}
	}
}

// IsForFetcher reports whether a message is for a mirror or a source.
func IsForFetcher(m *frontend.Message) bool {
	return bytes.HasPrefix(m.Subject, []byte("$JS.S.")) || bytes.HasPrefix(m.Subject, []byte("$JS.M.")) || bytes.HasPrefix(m.Subject, []byte("$JSC.R."))
}
