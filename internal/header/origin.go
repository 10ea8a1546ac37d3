package header

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"strings"
)

// These fields say where a stored message comes from. Only Holdfast writes them.
const (
	// Time has the time at which the first cluster stored a collected message, in milliseconds since 1970.
	Time = "Holdfast-Time"
	// SenderUser has the verified user who published the message.
	SenderUser = "Holdfast-Sender"
	// SenderClient has the client ID that an MQTT device has chosen.
	SenderClient = SenderUser + "-Client"
	// SenderBridge has the name of the MQTT bridge that brought the message.
	SenderBridge = SenderUser + "-Bridge"
	// Site has the site from which a hub has collected the message.
	Site = "Holdfast-Site"
	// CollectedPrefix goes before the name of a field of the system, once for each hub that collects the message.
	CollectedPrefix = Site + "-"
)

// ClaimedTime returns the value of the first field Time. It returns false if there is no such field, or if its value is not
// a positive number. A renamed field does not count, because only a hub of release 1.1 renames it, and that hub checks nothing.
func ClaimedTime(block []byte) (unixMillis int64, found bool) {
	for s := Scan(block); s.Next(); {
		if string(s.Name()) == Time {
			unixMillis, err := strconv.ParseInt(string(s.Value()), 10, 64)
			if err != nil || unixMillis <= 0 {
				return 0, false
			}
			return unixMillis, true
		}
	}
	return 0, false
}

// HasOrigin reports whether a block has a time or a sender.
func HasOrigin(block []byte) bool {
	if !mentionsOwn(block) {
		return false
	}
	_, hasTime := ClaimedTime(block)
	return hasTime || SenderOf(block) != Sender{}
}

// uncollected returns the name that a field had before hubs renamed it.
func uncollected(name []byte) []byte {
	for bytes.HasPrefix(name, []byte(CollectedPrefix)) {
		name = name[len(CollectedPrefix):]
	}
	return name
}

// Sender is the publisher of a stored message. The zero value says that none was recorded.
type Sender struct {
	User, Client, Bridge string
	// Site is set if a hub has collected the message. The other fields are then the claim of that site.
	Site string
}

// SenderOf reads the sender of a stored message, also if hubs have renamed its fields.
func SenderOf(block []byte) Sender {
	var sender Sender
	for s := Scan(block); s.Next(); {
		name := uncollected(s.Name())
		switch string(name) {
		case SenderUser:
			sender.User = unescape(s.Value())
		case SenderClient:
			sender.Client = unescape(s.Value())
		case SenderBridge:
			sender.Bridge = unescape(s.Value())
		default:
			continue
		}
		if len(name) < len(s.Name()) {
			sender.Site = string(Value(block, Site))
		}
	}
	return sender
}

// String describes the sender to a person, as in "anna" or "bridge plant at shop1".
// It leaves out the client ID, which proves nothing. It is empty for the zero value.
func (s Sender) String() string {
	text := s.User
	if s.Bridge != "" {
		text += " bridge " + s.Bridge
	}
	if s.Site != "" {
		text += " at " + s.Site
	}
	return strings.TrimPrefix(text, " ")
}

// unescape replaces each %XX with its byte. A name has that form for the bytes that a field cannot hold.
func unescape(value []byte) string {
	plain := make([]byte, 0, len(value))
	for ; len(value) > 0; value = value[1:] {
		if value[0] == '%' && len(value) >= len("%XX") {
			if longer, err := hex.AppendDecode(plain, value[1:3]); err == nil {
				plain, value = longer, value[2:]
				continue
			}
		}
		plain = append(plain, value[0])
	}
	return string(plain)
}
