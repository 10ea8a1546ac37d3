package broker

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/holder"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/frontend"
)

const fleetBudget = 4 << 20

// returnAtOnce lets 40 devices lose their connections, and dial together under fleetBudget. Each has a delayed will, a waiting
// message, and 50 filters of that format, in which ID stands for its client ID. They return without a session expiry and a will.
func (r *rig) returnAtOnce(filterFormat string) map[string]*client {
	ids := numbered("device%d", 40)
	fleet := map[string]*client{}
	for _, id := range ids {
		will := &packet.Will{Topic: "state/" + id, Payload: []byte("offline"), Properties: &packet.Properties{WillDelay: 3}}
		c := r.connectAs(packet.Login{Version: packet.V5, ClientID: id, Will: will}, expiresAfter(3600)).listen("all", 1)
		c.send(subscribePacket(1, numbered(strings.ReplaceAll(filterFormat, "ID", id), 50)...))
		c.drop(packet.Error{})
		fleet[id] = &client{rig: r, version: c.version, login: c.login}
	}
	r.connect("office", nil).send(publishPacket("all", "open", 1, nil))
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget})
	for _, id := range ids {
		r.clients = append(r.clients, fleet[id])
		fleet[id].pass(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: id}})
	}
	r.pass(5 * time.Second)
	return fleet
}

func TestAFleetThatReturnsAtOnceStaysWithinTheBudget(t *testing.T) {
	r := newRig(t)
	fleet := r.returnAtOnce("ID/%d")
	r.expectFullBudget()
	expect(t, "the first device's CONNACK", fleet["device1"].received[0].Reason, packet.Success)
	// The very last device may fit into the memory that the refused connections have freed.
	expect(t, "a late device's CONNACK", fleet["device35"].received[0].Reason, packet.QuotaExceeded)
}

func TestARefusedDeviceKeepsItsMessagesAndItsWill(t *testing.T) {
	r := newRig(t)
	watcher := r.connect("watcher", nil).listen("state/device39", 0)
	refused := r.returnAtOnce("ID/%d")["device39"]
	expect(t, "the CONNACK", refused.received[0].Reason, packet.QuotaExceeded)
	watcher.expect("state/device39=offline")
	r.limitTo512MiB()
	if got := r.connect("device39", nil).summary(); !strings.Contains(got, "all=open") {
		t.Errorf("the device gets %q when it is admitted", got)
	}
}

func TestOnlyStoredFiltersWaitForTheFleetOfAnotherAccount(t *testing.T) {
	r := newRig(t)
	r.connect("pump", expiresAfter(3600)).listen("commands", 1).leave()
	r.broker.admission.ExpectReaders(2 * fleetBudget)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget}) // a new budget keeps the sum
	pump := r.dial(packet.Login{Version: packet.V5, ClientID: "pump"}, expiresAfter(3600))
	sensor := r.dial(packet.Login{Version: packet.V5, ClientID: "sensor"}, nil)
	expect(t, "the packets for the pump", len(pump.received), 0)
	expect(t, "the sensor's CONNACK", sensor.received[0].Reason, packet.Success)
	r.broker.admission.ExpectReaders(-2 * fleetBudget)
	r.pass(time.Second)
	expect(t, "the pump has its session", pump.received[0].SessionPresent, true)
}

func TestAConnectDoesNotOvertakeAWaitingOneOfItsClientID(t *testing.T) {
	r := newRig(t)
	r.connect("pump", expiresAfter(2)).listen("commands", 1).leave()
	r.broker.admission.ExpectReaders(2 * fleetBudget)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget})
	login := packet.Login{Version: packet.V5, ClientID: "pump"}
	r.dial(login, expiresAfter(3600))
	r.pass(4 * time.Second) // the session expires
	later := r.dial(login, expiresAfter(3600))
	r.broker.admission.ExpectReaders(-2 * fleetBudget)
	r.pass(time.Second)
	expect(t, "the later CONNACK", later.received[0].Reason, packet.Success)
	expect(t, "the later connection is closed", later.closed, false)
}

func TestAFleetWithCommonFiltersIsAdmitted(t *testing.T) {
	r := newRig(t)
	for id, c := range r.returnAtOnce("a/b/c/d/%d") {
		expect(t, "the CONNACK of "+id, c.received[0].Reason, packet.Success)
	}
	expect(t, "the expected bytes", r.broker.admission.ExpectedMemory(), 0)
}

// absentFleet returns the IDs of 40 absent devices. Each has 50 filters, as in returnAtOnce.
func (r *rig) absentFleet(filterFormat string, qos byte) []string {
	ids := numbered("device%d", 40)
	for _, id := range ids {
		c := r.connect(id, expiresAfter(3600))
		c.send(subscribePacket(qos, numbered(strings.ReplaceAll(filterFormat, "ID", id), 50)...))
		c.leave()
	}
	r.pass(5 * time.Second)
	return ids
}

// connectHere gives this host the connects of some devices, and does not settle.
func (r *rig) connectHere(ids []string) (fleet []*client) {
	for _, id := range ids {
		c := &client{rig: r, version: packet.V5, login: r.clients[0].login}
		r.clients = append(r.clients, c)
		fleet = append(fleet, c)
		c.pass(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: id}})
	}
	return fleet
}

// connectElsewhere gives the leader the connects of another host, and does not settle.
func (r *rig) connectElsewhere(host uint64, ids []string) {
	for i, id := range ids {
		from := mqttlog.Connection{Host: host, Number: uint64(i + 1)}
		connect := mqttlog.Command{Kind: mqttlog.Connect, From: from, ClientID: id, Expiry: 3600, Window: 10}
		r.broker.Handle(&frontend.Message{Reply: connect.Append(nil)})
	}
}

// returnAtAnotherHost returns how many devices of an absentFleet get in together.
func (r *rig) returnAtAnotherHost(filterFormat string, qos byte, budget int64) (connected int) {
	ids := r.absentFleet(filterFormat, qos)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: budget})
	r.connectElsewhere(2, ids)
	r.pass(time.Second)
	for _, id := range ids {
		s := r.broker.registry().Session(id)
		expect(r.t, "the stored filters of "+id, len(s.Subscriptions), 50)
		if s.Connected {
			connected++
		}
	}
	return connected
}

func (r *rig) expectFullBudget() {
	r.t.Helper()
	if free := r.broker.freeMemory(nil); free < -fleetBudget/20 || free > fleetBudget/20 {
		r.t.Errorf("the fleet leaves %d bytes free", free)
	}
	expect(r.t, "the expected bytes", r.broker.admission.ExpectedMemory(), 0)
}

// Return drops the responses to other hosts.
func (r *rig) Return(frontend.Ticket, func() []byte) (string, bool) { return "", false }

func TestAFleetAtAnotherHostStaysWithinTheLeadersBudget(t *testing.T) {
	r := newRig(t)
	r.returnAtAnotherHost("ID/%d", 1, fleetBudget)
	r.expectFullBudget()
	var listed int64
	MemoryHolders(r.broker, func(h holder.Holder) { listed += h.Bytes })
	if listed < fleetBudget*8/10 {
		t.Errorf("the holders explain %d bytes of %d", listed, fleetBudget)
	}
}

func TestAFleetThatCostsTheLeaderLittleIsAdmittedAtAnotherHost(t *testing.T) {
	expect(t, "the devices with common filters", newRig(t).returnAtAnotherHost("common/%d", 1, fleetBudget/2), 40)
	expect(t, "the devices with QoS 0", newRig(t).returnAtAnotherHost("ID/%d", 0, fleetBudget/8), 40)
}

func TestDevicesAtTheLeaderAndAtAnotherHostShareTheBudget(t *testing.T) {
	r := newRig(t)
	ids := r.absentFleet("ID/%d", 1)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget})
	r.connectHere(ids[:10])
	r.broker.Pump()
	r.connectElsewhere(2, ids[10:])
	r.pass(time.Second)
	r.expectFullBudget()
}

func TestANewLeaderKeepsMemoryForTheConnectedDevices(t *testing.T) {
	r := newRig(t)
	ids := r.absentFleet("ID/%d", 1)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget})
	r.connectElsewhere(2, ids[:15])
	r.pass(time.Second)
	r.broker.leader.foreign.restart()
	r.connectElsewhere(3, ids[15:])
	r.pass(time.Second)
	r.expectFullBudget()
}

func TestANewLeaderChecksTheConnectsThatItAdmittedAsAFollower(t *testing.T) {
	r := newRig(t)
	ids := r.absentFleet("ID/%d", 1)
	r.connectElsewhere(2, ids[:15])
	r.pass(time.Second)
	r.broker.Follow()
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget})
	r.connectHere(ids[15:])
	r.broker.Lead()
	r.pass(time.Second)
	r.expectFullBudget()
}

// returnDuringElection lets a follower admit some devices, and elects it before their connects are in the log.
func (r *rig) returnDuringElection(ids []string, budget int64) []*client {
	r.broker.Follow()
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: 1 << 30}) // a follower does not know of the leader's work
	fleet := r.connectHere(ids)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: budget})
	r.broker.Lead()
	r.pass(time.Second)
	return fleet
}

func TestANewLeaderChargesItsOwnDevicesWithAnyQoS(t *testing.T) {
	for qos := range byte(2) {
		r := newRig(t)
		ids := r.absentFleet("ID/%d", qos)
		r.connectElsewhere(2, ids[:5])
		r.pass(time.Second)
		var refusedBytes int64 // these connections took memory until the leader had decided
		for _, c := range r.returnDuringElection(ids[5:], fleetBudget) {
			if c.closed {
				refusedBytes += device.ConnectionBytes
			}
		}
		if free := r.broker.freeMemory(nil); free < 0 || free > refusedBytes+fleetBudget/20 {
			t.Errorf("with QoS %d, the fleet leaves %d bytes free", qos, free)
		}
		expect(t, "the expected bytes", r.broker.admission.ExpectedMemory(), 0)
	}
}

func TestANewLeaderAdmitsItsOwnDeviceWhoseFiltersOthersHave(t *testing.T) {
	r := newRig(t)
	ids := r.absentFleet("common/%d", 1)
	r.connect(ids[0], expiresAfter(3600))
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget})
	const freeBytes = 50 << 10 // enough for 50 subscriptions, but not for the interest in their filters
	fleet := r.returnDuringElection(ids[1:2], fleetBudget-r.broker.freeMemory(nil)+freeBytes)
	expect(t, "the CONNACK", fleet[0].received[0].Reason, packet.Success)
}

// The charges of the first devices are too high, so the last ones are held although they fit.
func TestARedialDoesNotEndTheWaitForMemory(t *testing.T) {
	r := newRig(t)
	ids := r.absentFleet("common/%d", 1)
	r.queue.AdmitMemory(frontend.MemoryBudget{Limit: fleetBudget / 2})
	r.connectElsewhere(2, ids)
	r.connectElsewhere(3, ids[39:])
	r.broker.leader.tick() // before the commit of the first connects
	r.broker.Flush()
	expect(t, "the held connects of the last device", len(r.broker.leader.connects.heldByID[ids[39]]), 2)
	r.pass(5 * time.Second)
	expect(t, "the host of the last device", r.broker.registry().Session(ids[39]).Holder.Host, 3)
}
