package mqttport

import (
	"slices"
	"strings"
	"time"

	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/nats/natsprivate"
)

// fileRights are what one version of the Files gives to a login.
type fileRights struct {
	files    *Files
	grants   access.Grants
	identity access.Identity // the password matches its hash
}

const (
	// systemTopics are Mosquitto's part of $SYS. The broker lets devices publish only the state of a bridge there.
	systemTopics = "$SYS.broker."
	// maxReplies bounds the requests of NATS clients to which a device may still respond.
	maxReplies = 256
)

func (r *fileRights) isInternal(subject string) bool { return IsInternal(subject, r.files.Internal) }

// IsInternal reports whether a subject is one that the author of an ACL for Mosquitto did not mean to grant.
// The further prefixes are those of Files.Internal.
func IsInternal(subject string, further []string) bool {
	return natsmap.IsInternal(subject, further) && !strings.HasPrefix(subject, systemTopics)
}

func (f *fileLogin) Resolve(subject string) (mapped string, allowed bool) {
	r, a := f.rights.Load(), f.link.router.attachment()
	if a == nil || !r.grants.Permit(access.Write, subject) {
		return "", false
	}
	if r.isInternal(subject) {
		at := slices.Index(f.replies, subject)
		if at >= 0 {
			f.replies = slices.Delete(f.replies, at, at+1)
		}
		return subject, at >= 0
	}
	mapped = natsprivate.MapSubject(a.account, subject)
	return mapped, mapped == subject || !r.isInternal(mapped)
}

// MaySubscribe grants whatever the ACL says, as Mosquitto does. But the mere interest in an internal subject would disturb NATS clients.
func (f *fileLogin) MaySubscribe(pattern, _ string) bool {
	return !IsReservedPattern(pattern, f.rights.Load().files.Internal)
}

// IsReservedPattern is IsInternal for a filter. One below $SYS may cover Mosquitto's part.
func IsReservedPattern(pattern string, further []string) bool {
	return !strings.HasPrefix(pattern, "$SYS") && IsInternal(pattern, further)
}

// MayReceive lets the device respond once to the inbox of a request, as far as its ACL covers that topic.
func (f *fileLogin) MayReceive(subject, _, reply string) bool {
	r := f.rights.Load()
	if r.isInternal(subject) || !r.grants.Permit(access.Read, subject) {
		return false
	}
	if natsmap.IsInbox(reply) {
		f.replies = append(f.replies[max(len(f.replies)+1-maxReplies, 0):], strings.Clone(reply))
	}
	return true
}

func (f *fileLogin) IsResponse(mapped string) bool {
	return f.rights.Load().isInternal(mapped) && mapped[0] == '_'
}

func (f *fileLogin) IsRestricted() bool { return !f.rights.Load().grants.IsUnlimited() }

// IsDropped is false, because review ends the link itself.
func (f *fileLogin) IsDropped() bool { return false }

func (f *fileLogin) ActThrough(injector *natsprivate.Injector) { injector.ActAs(f.name, f.host) }

func (f *fileLogin) Limits() (payloadBytes, subscriptions int) {
	return int(natsprivate.CurrentOptions(f.link.port.nats.Load()).MaxPayload), 0
}

// The reports of the NATS server do not list such a login.

func (*fileLogin) Count(int, int, time.Time) {}
func (*fileLogin) NoteActivity(time.Time)    {}
func (*fileLogin) List(_, _ string)          {}
func (*fileLogin) Unlist(_, _ string)        {}
