package mqttport

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/passwords"
	"holdfast/node/mqtt/broker/device"
)

var (
	errListenerChanged = &packet.Error{Reason: packet.AdministrativeAction, Text: "a reload has changed or removed the listener"}
	errWillForbidden   = &packet.Error{Reason: packet.NotAuthorized, Text: "a reload has taken the right to the topic of the will"}
	errWillGranted     = &packet.Error{Reason: packet.AdministrativeAction, Text: "a reload has granted the topic of the will, which needs a new connection"}
	errFull            = &packet.Error{Reason: packet.ServerBusy, Text: "max_connections or global_max_connections is reached"}
)

func notAuthorized(why string) *packet.Error {
	return &packet.Error{Reason: packet.NotAuthorized, Text: why}
}

// fileLogin is the record of a device at a listener of the Files. This file admits the device, and filerights.go has its rights.
type fileLogin struct {
	link           *link
	entrance       *entrance
	user, clientID string // for the ACL
	name, host     string // for operators and inspectors
	willSubject    string // "" without a will
	claim          access.Claim
	// password is kept because tools write a new hash for the same password. That must not disconnect the device.
	password []byte

	reviewing sync.Mutex
	rights    atomic.Pointer[fileRights]
	replies   []string // see MayReceive; only the loop uses the field
}

// logInByFiles may change the client ID and the keep-alive of the CONNECT.
func (l *link) logInByFiles(e *entrance, files *Files, connect *packet.Login) error {
	rules := files.at(e.socket)
	f := &fileLogin{link: l, entrance: e, host: hostOf(l.conn.RemoteAddr().String()), password: bytes.Clone(connect.Password)}
	f.claim = access.Claim{User: connect.User, HasPassword: len(connect.Password) > 0} // Mosquitto takes an empty one for none
	if secured, hasTLS := l.conn.(*tls.Conn); hasTLS {
		f.claim.Certificates = secured.ConnectionState().PeerCertificates
	}
	terms, err := agreeOnTerms(files, rules, connect)
	if err != nil {
		return err
	}
	who, err := f.authenticate(rules, nil)
	if err != nil {
		return err
	}
	user := who.User
	if rules.UserIsClientID {
		if user == "" {
			return notAuthorized("use_username_as_clientid needs a user name")
		}
		connect.ClientID, terms.HasRandomID = user, false
	}
	f.user, f.clientID, f.name = user, connect.ClientID, conf.LoginPrefix+user
	rights := &fileRights{files: files, grants: rules.Grants(user, f.clientID), identity: who}
	f.rights.Store(rights)
	if connect.Will != nil {
		if subject, err := natsmap.Subject(connect.Will.Topic); err == nil {
			f.willSubject = subject
		}
	}
	if !f.takePlace(files, rules) {
		return errFull
	}
	terms.System = l.meter
	login := device.Login{User: f.name, MaxInFlight: files.Limits.InFlight, File: terms}
	if rules.Verifies(who) {
		login.VerifiedUser = f.name
	}
	err = l.enter(f, files.Account, connect, login)
	if err != nil {
		return err
	}
	f.review() // a reload may have passed meanwhile
	return nil
}

// agreeOnTerms applies the limits of the file to a CONNECT.
func agreeOnTerms(files *Files, rules *access.Listener, connect *packet.Login) (*device.FileTerms, error) {
	limits := &files.Limits
	terms := &device.FileTerms{MaxQoS: byte(rules.MaxQoS), RefusesRetained: limits.RefusesRetained}
	terms.PacketBytes, terms.PayloadBytes = limits.PacketBytes, limits.PayloadBytes
	if connect.ClientID == "" { // the patterns of the ACL need the ID before the broker would assign one
		connect.ClientID = cmp.Or(rules.AutoIDPrefix, "auto-") + rand.Text()
		terms.HasAssignedID, terms.HasRandomID = true, true
	}
	// A device of MQTT 3 cannot be told a shorter keep-alive, so it keeps its own.
	most := uint16(limits.KeepAliveSeconds)
	if most > 0 && connect.Version >= packet.V5 && (connect.KeepAlive == 0 || connect.KeepAlive > most) {
		connect.KeepAlive, terms.KeepAliveSeconds = most, most
	}
	will := cmp.Or(connect.Will, &packet.Will{})
	hasLargeWill := limits.PayloadBytes > 0 && len(will.Payload) > limits.PayloadBytes
	switch {
	case len(rules.Versions) > 0 && !slices.Contains(rules.Versions, int(connect.Version)):
		return nil, &packet.Error{Reason: packet.UnsupportedVersion, Text: "accept_protocol_versions lacks the device's version"}
	case terms.HasAssignedID && rules.RefusesEmptyID:
		return nil, &packet.Error{Reason: packet.ClientIDNotValid, Text: "the client ID is empty, and allow_zero_length_clientid is false"}
	case !strings.HasPrefix(connect.ClientID, limits.ClientIDPrefix):
		return nil, notAuthorized("the client ID does not begin with clientid_prefixes")
	case hasLargeWill && connect.Version < packet.V5:
		return nil, notAuthorized("the will exceeds message_size_limit")
	case hasLargeWill:
		return nil, &packet.Error{Reason: packet.PacketTooLarge, Text: "the will exceeds message_size_limit"}
	}
	return terms, applyFileTerms(terms, &packet.Packet{Type: packet.Publish, QoS: will.QoS, Retain: will.Retain})
}

// applyFileTerms refuses or changes a packet before the broker sees it.
func applyFileTerms(terms *device.FileTerms, p *packet.Packet) error {
	const retainNotSupported packet.Reason = 0x9a
	switch {
	case p.Type == packet.Publish && p.QoS > terms.MaxQoS:
		return &packet.Error{Reason: packet.QoSNotSupported, Text: fmt.Sprintf("max_qos forbids a message with QoS %d", p.QoS)}
	case p.Type == packet.Publish && p.Retain && terms.RefusesRetained:
		return &packet.Error{Reason: retainNotSupported, Text: "retain_available forbids a retained message"}
	}
	for i := range p.Filters {
		p.Filters[i].QoS = min(p.Filters[i].QoS, terms.MaxQoS)
	}
	return nil
}

// authenticate takes the hash that the password is known to match, or nil.
func (f *fileLogin) authenticate(rules *access.Listener, verified *passwords.Hash) (access.Identity, error) {
	who, err := rules.Identify(f.claim)
	if err != nil {
		return access.Identity{}, notAuthorized(err.Error())
	}
	if hash := who.Hash; hash != nil && (verified == nil || !hash.Equal(*verified)) {
		err = passwords.Verify(*hash, f.password, passwords.CallerAt(f.link.conn))
	}
	if errors.Is(err, passwords.ErrWrong) {
		err = notAuthorized(err.Error())
	}
	return who, err
}

// takePlace counts the connection until LogOut, unless that would exceed a limit.
func (f *fileLogin) takePlace(files *Files, rules *access.Listener) (hasPlace bool) {
	p := f.link.port
	p.mu.Lock()
	defer p.mu.Unlock()
	isReached := func(count, limit int) bool { return limit > 0 && count >= limit }
	if isReached(f.entrance.logins, rules.MaxConnections) || isReached(p.fileLogins, files.Limits.Connections) {
		return false
	}
	f.entrance.logins++
	p.fileLogins++
	return true
}

func (f *fileLogin) LogOut() {
	p := f.link.port
	p.mu.Lock()
	defer p.mu.Unlock()
	f.entrance.logins--
	p.fileLogins--
}

func (f *fileLogin) mayPublishWill(rights *fileRights) bool {
	return f.willSubject != "" && rights.grants.Permit(access.Write, f.willSubject)
}

// review gives the login the rights of the present Files, or ends its link.
func (f *fileLogin) review() {
	f.reviewing.Lock()
	defer f.reviewing.Unlock()
	old, files := f.rights.Load(), f.link.port.Files()
	if files == old.files {
		return
	}
	rules := files.at(f.entrance.socket)
	if rules == nil || files.Account != old.files.Account || (rules.TLSConfig == nil) != (f.link.tcp != nil) {
		f.link.end(errListenerChanged)
		return
	}
	who, err := f.authenticate(rules, old.identity.Hash)
	next := &fileRights{files: files, grants: rules.Grants(f.user, f.clientID), identity: who}
	switch had, has := f.mayPublishWill(old), f.mayPublishWill(next); {
	case had && !has:
		f.link.end(errWillForbidden) // the leader has the will, and would publish it if this node died
	case has && !had:
		f.link.end(errWillGranted) // the broker has dropped the will at the login
	}
	switch {
	case err != nil:
		f.link.end(notAuthorized("after a reload, " + err.Error()))
	case who.User != f.user || (rules.UserIsClientID && f.clientID != who.User):
		f.link.end(errListenerChanged)
	default:
		f.rights.Store(next)
		f.link.reportRights()
	}
}
