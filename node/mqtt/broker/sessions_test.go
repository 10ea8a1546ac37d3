package broker

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/serving/frontend"
)

// testUsers denies a pattern to one user, and knows of one deleted user.
type testUsers struct{ restricted, denied, deleted string }

func (u testUsers) IsDeleted(login string) bool { return login != "" && login == u.deleted }

func (u testUsers) Lacks(login string) bool { return u.IsDeleted(login) }

func (u testUsers) MayPublish(login, _, subject string) bool {
	return login != u.restricted || subject != u.denied
}

func (testUsers) AreSame(login, other string) bool {
	return strings.TrimSuffix(login, ".2") == strings.TrimSuffix(other, ".2")
}

func (u testUsers) Rights(login, _, _ string) (rights mqttlog.Rights) {
	if login == u.restricted {
		return rights.Deny(u.denied)
	}
	return ""
}

func (r *rig) reloadUsers(users testUsers) {
	r.broker.Users = func() Users { return users }
	r.settle()
}

func (r *rig) reloadSettings(settings Settings) {
	r.broker.Limits = func() mqttlog.Limits {
		return settings.SharedLimitsOf(r.broker.registry(), Sizes{Store: 1 << 30, Allowed: math.MaxInt64, Memory: 1 << 30})
	}
	r.broker.SettingsChanged(settings.Lowered(Settings{}, 0))
	r.settle()
}

func TestAForbiddenMessagePushesOutNoOther(t *testing.T) {
	r := newRig(t)
	r.user = "valve"
	r.reloadSettings(Settings{SessionMessages: 2})
	r.reloadUsers(testUsers{restricted: "valve", denied: "t.busy"})
	r.connect("c", expiresAfter(60)).listen("t/#", 1).leave()
	p := r.connect("p", nil)
	p.send(publishPacket("t/cmd", "1", 1, nil), publishPacket("t/busy", "2", 1, nil), publishPacket("t/busy", "3", 1, nil))
	r.reloadUsers(testUsers{}) // a wider right reaches the absent session
	p.send(publishPacket("t/busy", "4", 1, nil))
	r.connect("c", expiresAfter(60)).expect("t/cmd=1, t/busy=4")
	expect(t, "the losses", r.lost(mqttlog.FullQueue), 0)
}

func TestTheRightsOfAStrangerDoNotNarrowAQueue(t *testing.T) {
	r := newRig(t)
	r.reloadUsers(testUsers{restricted: "stranger", denied: "t.a"})
	for _, r.user = range []string{"owner", "stranger"} {
		r.connect("c", expiresAfter(60)).listen("t/#", 1).leave()
	}
	r.user = "owner"
	r.connect("p", nil).send(publishPacket("t/a", "1", 1, nil))
	r.connect("c", expiresAfter(60)).expect("t/a=1")
}

func TestTheSubscriptionsThatAnotherUserRemovesAreCounted(t *testing.T) {
	for name, remove := range map[string]func(*rig){
		"unsubscribe": func(r *rig) {
			c := r.connect("c", expiresAfter(60)).listen("q", 2)
			c.send(packet.Packet{Type: packet.Unsubscribe, ID: 1, Filters: []packet.Filter{{Filter: "q"}}})
		},
		"QoS 0":       func(r *rig) { r.connect("c", expiresAfter(60)).listen("q", 0) },
		"clean start": func(r *rig) { r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil) },
		"no expiry":   func(r *rig) { r.connect("c", nil).leave() },
	} {
		for user, want := range map[string]uint64{"owner": 0, "owner.2": 0, "stranger": 1} {
			r := newRig(t)
			r.reloadUsers(testUsers{})
			r.user = "owner"
			r.connect("c", expiresAfter(60)).listen("q", 1).leave()
			r.user = user
			remove(r)
			expect(t, name+" by "+user, r.lost(mqttlog.RemovedFilter), want)
		}
	}
}

func TestADeletedUserLeavesNoWill(t *testing.T) {
	r := newRig(t)
	watcher := r.connect("watcher", nil).listen("will", 0)
	connect := func(user, id string, delay uint32) *client {
		r.user = user
		will := &packet.Will{Topic: "will", Payload: []byte(id), Properties: &packet.Properties{WillDelay: delay}}
		return r.connectAs(packet.Login{Version: packet.V5, ClientID: id, Will: will}, expiresAfter(60))
	}
	connect("stays", "other", 2).drop(packet.Error{})
	connect("goes", "delayed", 2).drop(packet.Error{})
	connected := connect("goes", "connected", 0)
	r.reloadUsers(testUsers{deleted: "goes"})
	connected.drop(packet.Error{})
	r.pass(4 * time.Second)
	watcher.expect("will=other")
	expect(t, "the delayed will", r.broker.registry().Session("delayed").Will, nil)
}

func TestAnAbsentMemberKeepsOnlyItsSharedMessagesWithQoS2(t *testing.T) {
	for _, joinsLater := range []bool{false, true} {
		r := newRig(t)
		crashed := r.connect("crashed", expiresAfter(60)).listen("$share/g/q", 2)
		r.connect("p", nil).send(publishPacket("q", "1", 1, nil), publishPacket("q", "2", 2, nil))
		if joinsLater {
			crashed.drop(packet.Error{})
		}
		r.connect("live", expiresAfter(60)).send(subscribePacket(2, "$share/g/q"))
		if !joinsLater {
			crashed.drop(packet.Error{})
		}
		expect(t, "the messages of the live member", r.broker.registry().Session("live").Messages(), 1)
		expect(t, "the stranded ones", r.broker.registry().Session("crashed").StrandedShared(), 1)
		r.connect("crashed", expiresAfter(60)).expect("q=2 again")
	}
}

func TestTheLongestAbsenceEndsSessionsOfAnyVersion(t *testing.T) {
	r := newRig(t)
	r.connectAs(packet.Login{Version: packet.V311, ClientID: "old"}, nil).listen("q", 1).leave()
	r.connect("new", expiresAfter(3600)).listen("q", 1).leave()
	r.connect("connected", expiresAfter(3600)).send(publishPacket("q", "1", 1, nil))
	r.reloadSettings(Settings{AbsenceSeconds: 5})
	r.pass(3 * time.Second)
	expect(t, "the sessions before that time", r.broker.registry().SessionCount(), 3)
	r.pass(3 * time.Second)
	expect(t, "the sessions after it", r.broker.registry().SessionCount(), 1)
	expect(t, "the messages in the ledger", r.lost(mqttlog.SessionExpired), 2)
	late := r.dial(packet.Login{Version: packet.V5, ClientID: "late"}, expiresAfter(3600))
	expect(t, "the expiry in the CONNACK", *late.received[0].Properties.SessionExpiry, 5)
}

func TestForgottenSessionsLeaveHalfOfTheMemoryToTheStreams(t *testing.T) {
	const budget = 1 << 20
	r := newRig(t)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: budget})
	var filters []string
	for i := range 50 {
		filters = append(filters, fmt.Sprint("t/", i))
	}
	for i := range 250 {
		if c := r.dial(packet.Login{Version: packet.V5, ClientID: fmt.Sprint(i)}, expiresAfter(3600)); !c.closed {
			c.send(subscribePacket(1, filters[:max(50-i, 1)]...))
			c.leave()
		}
	}
	r.pass(2 * time.Second)
	used := r.broker.registry().Usage()
	const mostForSubscriptions = budget/subscriptionShare + budget/subscriptionShare/subscriptionCreditShare
	if r.lost(mqttlog.SessionLimit) == 0 || used.Sessions > budget/sessionShare || used.Subscriptions > mostForSubscriptions {
		t.Errorf("%d refusals, and the sessions take %+v", r.lost(mqttlog.SessionLimit), used)
	}
	known, passing := r.connect("0", expiresAfter(3600)).listen("t/0", 1), r.connect("passing", nil).listen("t/0", 1)
	r.connect("p", nil).send(publishPacket("t/0", "x", 1, nil))
	known.expect("t/0=x")
	passing.expect("t/0=x")
}

func TestQueuesGrowAgainWhenSpaceReturns(t *testing.T) {
	r := newBacklogRig(t)
	r.publish(30, 100_000)
	ample, before := r.sizes, r.broker.registry().Limits
	r.sizes.Store = 4 << 20
	r.sizes.UsedMemory = r.sizes.Memory
	r.pass(2 * time.Second)
	expect(t, "the memory beside large streams", r.broker.registry().Limits.Memory, uint64(ample.Memory/16))
	r.settings.QueueBytes = 1 << 20 // another member leads
	r.sizes = ample
	r.pass(2 * time.Second)
	expect(t, "the bytes", r.broker.registry().Limits.Bytes, before.Bytes)
	expect(t, "the memory is back", r.broker.registry().Limits.Memory > uint64(ample.Memory/3), true)
}

func TestAStrangersWiderFilterDoesNotNarrowAQueue(t *testing.T) {
	r := newRig(t)
	r.reloadUsers(testUsers{restricted: "stranger", denied: "t.a"})
	r.user = "owner"
	r.connect("c", expiresAfter(60)).listen("t/a", 1).leave()
	r.user = "stranger"
	r.connect("c", expiresAfter(60)).listen("t/#", 1).leave()
	r.user = "owner"
	r.connect("p", nil).send(publishPacket("t/a", "1", 1, nil))
	r.connect("c", expiresAfter(60)).expect("t/a=1")
}

func TestARenamedUserKeepsItsFiltersWithANewPassword(t *testing.T) {
	r := newRig(t)
	r.reloadUsers(testUsers{})
	r.user = "old"
	r.connect("c", expiresAfter(60)).leave()
	r.user = "new"
	r.connect("c", expiresAfter(60)).listen("q", 1).leave()
	r.user = "new.2"
	r.connect("c", expiresAfter(60)).listen("q", 0)
	expect(t, "the filters that another user has removed", r.lost(mqttlog.RemovedFilter), 0)
}

func TestTheBacklogOfAGroupIsCountedWithItsLastMember(t *testing.T) {
	for cause, end := range map[mqttlog.Cause]func(*rig){
		mqttlog.SessionExpired: func(r *rig) { r.pass(4 * time.Second) },
		mqttlog.OtherUser:      func(r *rig) { r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil) },
	} {
		r := newRig(t)
		r.user = "owner"
		r.connect("c", expiresAfter(3)).listen("$share/g/q", 1).leave()
		r.user = "stranger"
		r.connect("p", nil).send(publishPacket("q", "1", 1, nil), publishPacket("q", "2", 1, nil))
		end(r)
		expect(t, cause.String(), r.lost(cause), 2)
	}
}

// withQueuesOfLevel8 lets the rig fill its queues as release 0.8 did, until the next leader begins with the present limits.
func withQueuesOfLevel8(t *testing.T, limits mqttlog.Limits) (r *rig, upgrade func()) {
	r = newRig(t)
	present := r.broker.Limits
	elect := func(limits func() mqttlog.Limits) {
		r.broker.Follow()
		r.broker.Limits = limits
		r.broker.Lead()
	}
	elect(func() mqttlog.Limits { return limits })
	return r, func() {
		expect(t, "the queues are shared before the upgrade", r.broker.sharesQueues(), false)
		elect(present)
		r.pass(time.Second)
		expect(t, "the queues are shared after it", r.broker.sharesQueues(), true)
	}
}

func TestALeaderConvertsAFullQueueOfLevel8WithoutAnyConnect(t *testing.T) {
	r, upgrade := withQueuesOfLevel8(t, mqttlog.Limits{Messages: 4, SessionMessages: 2, Bytes: 1 << 20, SessionBytes: 1 << 19})
	r.connect("absent", expiresAfter(60)).listen("q", 1).leave()
	sender := r.connect("sender", nil)
	sender.send(publishPacket("q", "1", 1, nil), publishPacket("q", "2", 1, nil))
	upgrade()
	sender.send(publishPacket("q", "3", 1, nil))
	r.connect("absent", expiresAfter(60)).expect("q=1, q=2, q=3")
}

func TestTheConversionOfLevel8PassesOnTheSharedMessagesOfAbsentMembers(t *testing.T) {
	r, upgrade := withQueuesOfLevel8(t, mqttlog.Limits{Messages: 200, SessionMessages: 100, Bytes: 1 << 20, SessionBytes: 1 << 19})
	crashed := r.connect("crashed", expiresAfter(60)).listen("$share/g/q", 1)
	r.connect("sender", nil).send(publishPacket("q", "1", 1, nil))
	live := r.connect("live", expiresAfter(60)).listen("$share/g/q", 1)
	crashed.drop(packet.Error{})
	live.expect("")
	upgrade()
	live.expect("q=1")
}

func TestTheRightsOfARenamedUserNarrowItsQueue(t *testing.T) {
	r := newRig(t)
	r.user = "old"
	r.connect("c", expiresAfter(60)).listen("t/#", 1).listen("t/cmd", 1).leave()
	r.reloadUsers(testUsers{restricted: "new", denied: "t.busy", deleted: "old"})
	r.user = "new"
	r.connect("c", expiresAfter(60)).leave()
	r.connect("p", nil).send(publishPacket("t/cmd", "1", 1, nil), publishPacket("t/busy", "2", 1, nil))
	r.connect("c", expiresAfter(60)).expect("t/cmd=1")
}

func TestAQueuedMessageThatADenialDropsIsCounted(t *testing.T) {
	for user, cause := range map[string]mqttlog.Cause{"owner": mqttlog.Withdrawn, "stranger": mqttlog.OtherUser} {
		r := newRig(t)
		r.user = "owner"
		r.connect("c", expiresAfter(60)).listen("t/#", 1).leave()
		r.becomeLastUser(user)
		r.connect("p", nil).send(publishPacket("t/a", "1", 1, nil))
		r.reloadUsers(testUsers{restricted: user, denied: "t.a"})
		r.forbidden = "t.a"
		r.connect("c", expiresAfter(60)).expect("")
		expect(t, "the losses to "+user, r.lost(cause), 1)
	}
}

func TestADeviceKeepsItsSessionIfTheSiteWasDownBeyondTheLongestAbsence(t *testing.T) {
	r := newRig(t)
	r.connect("back", expiresAfter(3600)).listen("q", 1).leave()
	r.connect("gone", expiresAfter(3600)).leave()
	r.connect("p", nil).send(publishPacket("q", "1", 1, nil))
	r.reloadSettings(Settings{AbsenceSeconds: 5})
	r.pass(2 * time.Second)
	r.broker.Follow()
	r.now += int64(time.Minute)
	r.broker.Lead()
	r.pass(3 * time.Second)
	r.connect("back", expiresAfter(3600)).expect("q=1")
	r.pass(3 * time.Second)
	expect(t, "the sessions", r.broker.registry().SessionCount(), 1)
}

func TestAForgottenMemberKeepsNoMessageThatAnotherHasDeclined(t *testing.T) {
	r := newRig(t)
	r.connect("denied", expiresAfter(60)).listen("$share/g/t/#", 1).unreadable = "t.secret"
	r.connect("forgotten", expiresAfter(60)).listen("$share/g/t/#", 1).leave()
	publisher, secret := r.connect("p", nil), publishPacket("t/secret", "x", 1, nil)
	publisher.send(secret)
	worker := r.connect("worker", nil).listen("$share/g/t/#", 1)
	worker.expect("t/secret=x")
	publisher.send(secret, secret)
	worker.expect("t/secret=x, t/secret=x")
}

func TestADeclinedMessageReachesAWorkerThatReturnsTogetherWithTheDecliner(t *testing.T) {
	r := newRig(t)
	denied := r.connect("denied", expiresAfter(60)).listen("$share/g/t/#", 1)
	denied.unreadable = "t.secret"
	for _, id := range []string{"forgotten", "worker"} {
		r.connect(id, expiresAfter(60)).listen("$share/g/t/#", 1).leave()
	}
	r.connect("p", nil).send(publishPacket("t/secret", "x", 1, nil))
	denied.leave()
	redial := func(id string) *client {
		c := &client{rig: r, version: packet.V5, login: denied.login}
		c.pass(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: id}, Properties: expiresAfter(60)})
		return c
	}
	redial("denied").unreadable = "t.secret"
	worker := redial("worker")
	r.pass(time.Second)
	worker.expect("CONNACK resumed, t/secret=x")
}

func TestAnAbsentSessionCountsADroppedFlightAtOnceAndAGroupsCountEndsWithItsDeletion(t *testing.T) {
	r := newRig(t)
	hung, publisher := r.connect("hung", expiresAfter(60)).listen("a", 1), r.connect("p", nil)
	r.connect("member", expiresAfter(60)).listen("$share/g/a", 1).leave()
	message := publishPacket("a", "x", 1, nil)
	publisher.send(message, message, message)
	hung.leave()
	r.reloadSettings(Settings{SessionMessages: 1})
	r.pass(2 * time.Second)
	publisher.send(message)
	expect(t, "the losses of both", r.lost(mqttlog.FullQueue), 6)
	r.broker.DeleteSession("member", func(error) {})
	r.settle()
	expect(t, "the losses of the session", r.lost(mqttlog.FullQueue), 3)
}
