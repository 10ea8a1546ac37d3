package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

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

func TestAnotherUserNeedsTheRightToEachMessageThatTheOwnerMayStillRead(t *testing.T) {
	for name, c := range map[string]struct {
		users     testUsers // after the publishes
		forbidden string
		resumes   bool
	}{
		"a filter wider than its rights":  {forbidden: "t.c", resumes: true},
		"a message of the owner alone":    {forbidden: "t.b"},
		"a message that neither may read": {users: testUsers{restricted: "old", denied: "t.b"}, forbidden: "t.b", resumes: true},
		"an owner with another message":   {users: testUsers{restricted: "old", denied: "t.a"}, forbidden: "t.b"},
		"an owner without rights":         {users: testUsers{restricted: "old", denied: ">"}, forbidden: "t.b", resumes: true},
		"a removed owner":                 {users: testUsers{deleted: "old"}, forbidden: "t.b", resumes: true},
	} {
		for _, filter := range []string{"t/#", "$share/g/t/#"} {
			r := withWaitingMessage(t, testUsers{}, "old", filter)
			r.connect("p", nil).send(publishPacket("t/b", "2", 1, nil))
			r.reloadUsers(c.users)
			r.user, r.forbidden = "new", c.forbidden
			ack := r.dial(packet.Login{Version: packet.V5, ClientID: "c"}, expiresAfter(60)).received[0]
			expect(t, "the resumption of "+filter+" with "+name, ack.SessionPresent, c.resumes)
		}
	}
}

func TestAUserWhoMayReadNoMessageIsNoHeir(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "old", "t/#")
	r.reloadUsers(testUsers{deleted: "old"})
	r.user, r.forbidden = "stranger", "t.a"
	r.connect("c", nil).leave()
	r.user, r.forbidden = "new", ""
	r.connect("c", expiresAfter(60)).expect("t/a=1")
}

// usersWithPattern have rights that depend on the client ID, as with %c in an ACL.
type usersWithPattern struct{ testUsers }

func (usersWithPattern) Rights(_, clientID, _ string) (rights mqttlog.Rights) {
	return rights.Deny("secret." + clientID)
}

func TestAStrangerGetsNoSessionThatALeaderOfAnOlderLevelWouldFillWrongly(t *testing.T) {
	const before = feature.OwnSessions - 1
	for name, c := range map[string]struct {
		level            byte
		users            Users
		hasPeers, hasOwn bool
		expiry           uint32
	}{
		"in a mixed cluster":  {level: before, users: usersWithPattern{}, hasPeers: true, expiry: 60},
		"after the finalize":  {level: feature.OwnSessions, users: usersWithPattern{}, hasPeers: true, expiry: 60, hasOwn: true},
		"on a lone node":      {level: before, users: usersWithPattern{}, expiry: 60, hasOwn: true},
		"without persistence": {level: before, users: usersWithPattern{}, hasPeers: true, hasOwn: true},
		"without a pattern":   {level: before, users: testUsers{}, hasPeers: true, expiry: 60, hasOwn: true},
	} {
		r := newRigAt(t, c.level)
		r.broker.Users = func() Users { return c.users }
		r.user = "owner"
		r.connect("c", expiresAfter(60)).listen("t/a", 1).leave()
		r.connect("p", nil).send(publishPacket("t/a", "1", 1, nil))
		r.broker.host.hasPeers = c.hasPeers
		r.user, r.forbidden = "stranger", "t.a"
		r.dial(packet.Login{Version: packet.V5, ClientID: "c"}, expiresAfter(c.expiry))
		expect(t, "a session of its own "+name, r.broker.host.byID["c$user:stranger"] != nil, c.hasOwn)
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

func TestADeviceWithNarrowerRightsKeepsItsSubscriptionsAndQueuesOnlyWhatItMayRead(t *testing.T) {
	for _, hasBacklog := range []bool{false, true} {
		r := newRig(t)
		r.reloadUsers(testUsers{restricted: "new", denied: "t.secret"})
		r.user = "old"
		r.connect("c", expiresAfter(60)).listen("t/#", 1).listen("t/secret", 1).listen("$share/g/jobs", 1).leave()
		publisher, ofOwner := r.connect("p", nil), "t/a=1, t/secret=2"
		if hasBacklog {
			publisher.send(publishPacket("t/secret", "0", 1, nil))
			ofOwner = "t/secret=0, " + ofOwner
		}
		r.user, r.forbidden = "new", "t.secret"
		moved := r.connect("c", expiresAfter(60))
		moved.expect("") // no SUBACK
		moved.leave()
		r.forbidden = ""
		publisher.send(publishPacket("t/a", "1", 1, nil), publishPacket("t/secret", "2", 1, nil))
		own := r.broker.registry().Session("c$user:new")
		if own == nil || len(own.Subscriptions) != 2 || own.Messages() != 1 {
			t.Fatalf("the new user's session is %+v", own)
		}
		r.connect("c", expiresAfter(60)).expect("t/a=1")
		r.user = "old"
		r.connect("c", expiresAfter(60)).expect(ofOwner)
	}
}

func TestAVisitToAnEmptySessionGivesAStrangerNoClaim(t *testing.T) {
	r := newRig(t)
	r.user = "owner"
	r.connect("c", expiresAfter(60)).listen("q", 1).leave()
	r.user, r.forbidden = "stranger", "q"
	r.connect("c", expiresAfter(60)).leave()
	r.forbidden = ""
	r.connect("p", nil).send(publishPacket("q", "1", 1, nil))
	r.forbidden = "q"
	r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil).leave()
	r.user, r.forbidden = "owner", ""
	r.connect("c", expiresAfter(60)).expect("q=1")
}

func TestAUserWhoReadsNoLessContinuesAnEmptySession(t *testing.T) {
	for name, users := range map[string]testUsers{
		"the same rights": {}, "wider rights": {restricted: "old", denied: "t.a"}, "a denial elsewhere": {restricted: "new", denied: "u.>"},
		"a removed owner": {restricted: "new", denied: "t.a", deleted: "old"},
	} {
		r := newRig(t)
		r.user = "old"
		r.connect("c", expiresAfter(60)).listen("t/#", 1).leave()
		r.reloadUsers(users)
		r.user = "new"
		expect(t, "the resumption with "+name, r.dial(packet.Login{Version: packet.V5, ClientID: "c"}, expiresAfter(60)).received[0].SessionPresent, true)
	}
}

func TestRightsAreComparedWithinAFilter(t *testing.T) {
	for _, c := range []struct {
		some, others mqttlog.Rights
		want         bool
	}{
		{"", "+t.a -> ", true}, {"+t.a -> ", "", false}, {"+t.a -> ", "+t.b +t.a -> ", false}, {"+t.a -> ", "+t.b -> ", true},
		{"", "+t.* -> ", true}, {"+t.* -> ", "+t.> -> ", false}, {"", "-*.b ", true}, {"+u.a -> ", noRights, false},
	} {
		expect(t, fmt.Sprintf("%q beyond %q", c.some, c.others), permitMore(c.some, c.others, "t.>"), c.want)
	}
}

func TestAUserWithBothSessionsGetsItsSeparateOne(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "old", "t/a")
	r.user, r.forbidden = "new", "t.a"
	r.connect("c", expiresAfter(60)).listen("news", 1).leave()
	r.broker.registry().Session("c").User = "new" // as release 1.1 leaves it
	r.connect("p", nil).send(publishPacket("news", "2", 1, nil))
	r.connect("c", expiresAfter(60)).expect("news=2")
}

func TestNewRightsLeaveNoSeparateSessionToQueueForNobody(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "old", "t/a")
	r.user, r.forbidden = "new", "t.a"
	r.connect("c", expiresAfter(60)).listen("news", 1).leave()
	r.forbidden = ""
	c := r.connect("c", expiresAfter(60))
	r.connect("p", nil).send(publishPacket("news", "2", 1, nil))
	c.expect("news=2")
}

// countingUsers count the questions about rights.
type countingUsers struct {
	testUsers
	questions *int
}

func (u countingUsers) Lacks(login string) bool {
	*u.questions++
	return u.testUsers.Lacks(login)
}

func TestAConnectJudgesOnlyTheStartOfALongQueue(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "old", "t/#")
	publisher := r.connect("p", nil)
	for range 2 * maxJudged / 64 {
		publisher.send(slices.Repeat([]packet.Packet{publishPacket("t/a", "1", 1, nil)}, 64)...)
	}
	connect := func(user, forbidden string) (resumes bool) {
		r.user, r.forbidden = user, forbidden
		return r.dial(packet.Login{Version: packet.V5, ClientID: "c"}, expiresAfter(60)).received[0].SessionPresent
	}
	users := countingUsers{testUsers{deleted: "old"}, new(int)}
	r.broker.Users = func() Users { return users }
	expect(t, "a stranger resumes", connect("stranger", "t.a"), false)
	if *users.questions > maxJudged+10 {
		t.Errorf("the connect has judged %d messages", *users.questions)
	}
	r.reloadUsers(testUsers{restricted: "narrow", denied: "t.b"})
	expect(t, "a user who may not read all that the rest may be resumes", connect("narrow", "t.b"), false)
	expect(t, "a reader of all resumes", connect("reader", ""), true)
}

func TestAStrangerCannotEraseSubscriptions(t *testing.T) {
	for _, isClean := range []bool{false, true} {
		for _, properties := range []*packet.Properties{nil, expiresAfter(60)} {
			r := newRig(t)
			r.user = "owner"
			owner := r.connect("c", expiresAfter(60)).listen("q", 1)
			r.user, r.forbidden = "stranger", "q"
			r.dial(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: isClean}, properties).leave()
			r.forbidden = ""
			r.connect("p", nil).send(publishPacket("q", "1", 1, nil))
			owner.expect("q=1")
		}
	}
}

func TestTheRightToAllWaitingMessagesGivesNoClaimToWiderSubscriptions(t *testing.T) {
	r := withWaitingMessage(t, testUsers{restricted: "narrow", denied: "t.b"}, "owner", "t/#")
	r.user = "narrow"
	r.connect("c", expiresAfter(60)).expect("")
	r.connect("p", nil).send(publishPacket("t/b", "2", 1, nil))
	r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil).leave()
	r.user = "owner"
	r.connect("c", expiresAfter(60)).expect("t/a=1, t/b=2")
}

func TestOnlyAUserWhoMayPublishADelayedWillCancelsIt(t *testing.T) {
	for forbidden, want := range map[string]string{"will": "will=off", "": ""} {
		r := newRig(t)
		watcher := r.connect("watcher", nil).listen("will", 0)
		r.user = "owner"
		will := &packet.Will{Topic: "will", Payload: []byte("off"), Properties: &packet.Properties{WillDelay: 2}}
		r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", Will: will}, expiresAfter(60)).drop(packet.Error{})
		r.user, r.forbidden = "other", forbidden
		r.connect("c", expiresAfter(60))
		r.forbidden = ""
		r.pass(4 * time.Second)
		watcher.expect(want)
	}
}

func TestARenamedUserContinuesItsSeparateSession(t *testing.T) {
	r := withWaitingMessage(t, testUsers{}, "old", "t/a")
	publisher := r.connect("p", nil)
	publish := func(payload string) {
		r.forbidden = ""
		publisher.send(publishPacket("news", payload, 1, nil))
	}
	visit := func(user, forbidden, want string) {
		t.Helper()
		r.user, r.forbidden = user, forbidden
		c := r.connect("c", expiresAfter(60))
		for _, p := range c.received {
			c.send(packet.Packet{Type: packet.PubAck, ID: p.ID})
		}
		c.expect(want)
		c.leave()
	}
	r.user, r.forbidden = "bob", "t.a"
	r.connect("c", expiresAfter(60)).listen("news", 1).leave()
	publish("2")
	visit("robert", "t.a", "") // bob can still return
	r.reloadUsers(testUsers{deleted: "bob"})
	visit("heir of the common session", "", "t/a=1")
	visit("robert", "t.a", "news=2")
	publish("3")
	visit("carol", "t.a", "")
	r.reloadUsers(testUsers{})
	visit("bob", "t.a", "") // a new user with the old name
	visit("robert", "t.a", "news=3")
}
