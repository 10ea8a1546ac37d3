package tunnel

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
)

const (
	// A call waits for an offer for callTimeout, and is repeated meanwhile.
	callTimeout  = 20 * time.Second
	callInterval = 2 * time.Second
	probeTimeout = 10 * time.Second
	flushTimeout = 2 * time.Second
	idLength     = 16
)

var (
	errNoOffer = errors.New("no member has made an offer")
	errOffline = errors.New("the site is offline, or the hub has no site of that name; see `holdfast fleet`")
	errTooOld  = errors.New("the site responds, but has no tunnel; upgrade the site and the hub to release 0.6, " +
		"or give a hub that is nats-server the permissions that `holdfast invite` prints now")
	errDenied = errors.New("only an administrator of the hub may open a tunnel; log in as a user with admin = true")
	errUplink = errors.New("the uplink that carried the tunnel has closed; connect again")
)

// Target says where a tunnel leads. The site and the member must be valid names.
type Target struct {
	Site, Member string
	User         string // for the site's log
}

// client is the end of one tunnel at the hub.
type client struct {
	conn     *nats.Conn
	site, id string
	subjects sitelink.Tunnel
	// The hub sends "no responders" to these subjects, for a call and for a frame.
	callReply, frameReply string

	offers    chan offer
	unreached chan struct{}
	session   atomic.Pointer[session] // nil until an offer was taken
}

// Connect joins a stream to the ssh port of a member. It returns when the tunnel has ended, with nil if both directions
// have crossed completely. It takes over the handlers of the connection, which must not reconnect.
func Connect(ctx context.Context, conn *nats.Conn, to Target, local Stream) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &client{
		conn: conn, site: to.Site, id: rand.Text()[:idLength], subjects: sitelink.TunnelOf(to.Site),
		callReply: conn.NewInbox(), frameReply: conn.NewInbox(), offers: make(chan offer, 1), unreached: make(chan struct{}, 1),
	}
	if err := c.listen(fail); err != nil {
		return err
	}
	taken, err := c.findCarrier(ctx)
	if err != nil {
		return err
	}
	s := newSession(max(taken.BytesPerSecond, 0))
	c.session.Store(s)
	subject := c.subjects.ToSite(taken.Carrier, c.id)
	send := func(message []byte) error { return conn.PublishRequest(subject, c.frameReply, message) }
	opening, _ := json.Marshal(request{to.Member, to.User}) // strings always encode
	if err := send(opening); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { s.abort(context.Cause(ctx)) })()
	err = s.run(local, send)
	_ = conn.FlushTimeout(flushTimeout) // without the last frame, the site notices that the client has left
	return err
}

func (c *client) listen(fail context.CancelCauseFunc) error {
	c.conn.SetClosedHandler(func(*nats.Conn) { fail(errors.New("the connection to the hub has closed; connect again")) })
	c.conn.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		if errors.Is(err, nats.ErrPermissionViolation) {
			err = errDenied
		}
		fail(err)
	})
	for subject, handler := range map[string]nats.MsgHandler{
		c.subjects.ToHub(c.id): c.receive,
		c.callReply:            func(*nats.Msg) { put(c.unreached, struct{}{}) },
		c.frameReply:           func(*nats.Msg) { fail(errUplink) },
	} {
		if _, err := c.conn.Subscribe(subject, handler); err != nil {
			return err
		}
	}
	return nil
}

// put drops the value if the channel is full.
func put[T any](channel chan T, value T) {
	select {
	case channel <- value:
	default:
	}
}

func (c *client) receive(m *nats.Msg) {
	if s := c.session.Load(); s != nil {
		s.receive(m.Data) // it ignores later offers
		return
	}
	var o offer
	if json.Unmarshal(m.Data, &o) == nil && sitereport.IsName(o.Carrier) {
		put(c.offers, o)
	}
}

// findCarrier returns the first offer, or explains why there is none.
func (c *client) findCarrier(ctx context.Context) (offer, error) {
	taken, err := c.call(ctx)
	if err != errNoOffer {
		return taken, err
	}
	if err := c.probe(ctx); err != nil {
		return offer{}, err
	}
	taken, err = c.call(ctx) // the site may have connected after the first call
	if err == errNoOffer {
		err = errTooOld
	}
	return taken, err
}

func (c *client) call(ctx context.Context) (offer, error) {
	for range callTimeout / callInterval {
		if err := c.conn.PublishRequest(c.subjects.Call(c.id), c.callReply, nil); err != nil {
			return offer{}, err
		}
		select {
		case taken := <-c.offers:
			return taken, nil
		case <-c.unreached:
			return offer{}, errNoOffer
		case <-ctx.Done():
			return offer{}, context.Cause(ctx)
		case <-time.After(callInterval):
		}
	}
	return offer{}, errNoOffer
}

// probe returns nil if the site's JetStream responds, as that of every release does.
func (c *client) probe(ctx context.Context) error {
	inbox, err := c.conn.SubscribeSync(sitelink.InboxPrefix(c.site) + "." + c.id)
	if err != nil {
		return err
	}
	if err := c.conn.PublishRequest(fmt.Sprintf("$JS.%s.API.INFO", c.site), inbox.Subject, nil); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err = inbox.NextMsgWithContext(waiting)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return errOffline
	}
	return nil
}
