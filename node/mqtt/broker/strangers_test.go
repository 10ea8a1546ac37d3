package broker

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
)

func (c *client) MayRead(pattern, _ string) (some, all bool) {
	some = pattern != c.rig.forbidden
	return some, some && (c.rig.forbidden == "" || !topictree.Overlap(pattern, c.rig.forbidden))
}

func (testUsers) NameOf(login string) string { return strings.TrimSuffix(login, ".2") }

// withWaitingMessage leaves the session c of a user with one message on t/a.
func withWaitingMessage(t *testing.T, users testUsers, owner, filter string) *rig {
	r := newRig(t)
	r.reloadUsers(users)
	r.user = owner
	r.connect("c", expiresAfter(60)).listen(filter, 1).leave()
	r.connect("p", nil).send(publishPacket("t/a", "1", 1, nil))
	return r
}

func TestAStrangerCannotEraseWaitingMessages(t *testing.T) {
	for _, filter := range []string{"t/a", "t/#", "$share/g/t/a"} {
		for _, isClean := range []bool{false, true} {
			for _, properties := range []*packet.Properties{nil, expiresAfter(60)} {
				r := withWaitingMessage(t, testUsers{}, "owner", filter)
				r.user, r.forbidden = "stranger", "t.a"
				for range 2 { // a first visit must give no claim
					stranger := r.dial(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: isClean}, properties)
					expect(t, "the CONNACK", stranger.received[0].Reason, packet.Success)
					stranger.leave()
				}
				r.user, r.forbidden = "owner", ""
				r.connect("c", expiresAfter(60)).expect("t/a=1")
			}
		}
	}
}

func TestADeviceWithANewUserKeepsItsOwnSession(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "owner", "t/a")
	r.user, r.forbidden = "new", "t.a"
	r.connect("c", expiresAfter(60)).listen("news", 1).leave()
	r.user, r.forbidden = "owner", ""
	owner := r.connect("c", expiresAfter(60))
	owner.send(packet.Packet{Type: packet.PubAck, ID: owner.received[0].ID})
	r.connect("p", nil).send(publishPacket("news", "2", 1, nil))
	r.user, r.forbidden = "new.2", "t.a" // a new password
	r.connect("c", expiresAfter(60)).expect("news=2")
	expect(t, "the owner is displaced", owner.closed, false)
}

func TestADeviceGetsItsBacklogOnceItsNewUserHasTheRights(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "owner", "t/a")
	r.user, r.forbidden = "new", "t.a"
	r.connect("c", expiresAfter(60)).leave()
	r.forbidden = ""
	r.connect("c", expiresAfter(60)).expect("t/a=1")
}

func TestAUserWithAClaimContinuesTheSession(t *testing.T) {
	for name, c := range map[string]struct {
		users                  testUsers
		owner, user, forbidden string
	}{
		"the owner without its right": {owner: "owner", user: "owner.2", forbidden: "t.>"},
		"a reader of all":             {owner: "owner", user: "other"},
		"the heir of a removed user":  {users: testUsers{deleted: "old"}, owner: "old", user: "new", forbidden: "t.b"},
		"the first user with a name":  {user: "new", forbidden: "t.b"},
	} {
		r := withWaitingMessage(t, c.users, c.owner, "t/#")
		r.user, r.forbidden = c.user, c.forbidden
		expect(t, name+" resumes", r.dial(packet.Login{Version: packet.V5, ClientID: "c"}, expiresAfter(60)).received[0].SessionPresent, true)
	}
}

func TestNobodyCanNameTheSessionOfAnotherUser(t *testing.T) {
	newRig(t).dial(packet.Login{Version: packet.V5, ClientID: "c$user:owner"}, nil).expect("CONNACK 0x85, closed")
}

// Users with a topic each share one client ID. The model is the list of a user's unread messages since its last clean start.
func TestUsersWithOneClientIDLoseNoWaitingMessage(t *testing.T) {
	for seed := range uint64(30) {
		random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t)
		publisher, waiting := r.connect("p", nil), map[string][]string{}
		for step := range 12 {
			user, other := "a", "b"
			if random.IntN(2) == 0 {
				user, other = other, user
			}
			r.user, r.forbidden = user, other
			isClean := random.IntN(3) == 0
			c := r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: isClean}, expiresAfter(600))
			if isClean {
				waiting[user] = nil
			}
			expect(t, "the messages of "+user, strings.ReplaceAll(c.summary(), " again", ""), strings.Join(waiting[user], ", "))
			c.send(subscribePacket(1, user))
			c.leave() // without an ack
			r.forbidden = ""
			publisher.send(publishPacket(user, fmt.Sprint(step), 1, nil))
			waiting[user] = append(waiting[user], fmt.Sprintf("%s=%d", user, step))
		}
		expect(t, "the losses", r.lost(mqttlog.OtherUser), 0)
	}
}
