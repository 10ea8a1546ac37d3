package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// event is something that happens to the machines of a site. Each month has one. It begins with a whole cluster, and
// returns when all machines run again. It lets a day or more pass at most once, so that the status still shows what was
// lost in that time.
type event struct {
	name   string
	happen func(y *year, ctx context.Context) error
}

var events = []event{
	{"ten quiet days", func(y *year, _ context.Context) error { y.pass(10 * day); return nil }},
	{"an orderly stop for a night", func(y *year, ctx context.Context) error { return y.outage(ctx, y.shutDown, 12*time.Hour) }},
	{"a power failure of a weekend", func(y *year, ctx context.Context) error { return y.outage(ctx, y.cutPower, 3*day) }},
	{"a second power failure during the recovery", (*year).twoPowerFailures},
	{"a power failure, after which the members return hours apart", (*year).staggeredReturn},
	{"a power failure, after which the archives' disks are mounted late", (*year).lateDisks},
	{"a spare that has served another site is fitted during a stop", (*year).fitSpare},
	{"a machine is dead for ten days", (*year).deadMachine},
	{"two machines lose their stores", (*year).loseMajority},
	{"a backlog drains before an orderly stop", (*year).drainedBacklog},
	{"faults of the torture", (*year).torture},
	{"a machine gets its old disks back before a power failure", (*year).oldDisksReturn},
	{"an orderly stop with a compressed backlog", (*year).compressedBacklog},
	{"an earlier time is restored before a power failure", (*year).goBack},
	{"the directories are mistyped during a stop", (*year).mistypedPlaces},
}

// outage turns all machines off, and on again after some time.
func (y *year) outage(ctx context.Context, off func(context.Context, ...*node) error, length time.Duration) error {
	if err := off(ctx, y.nodes...); err != nil {
		return err
	}
	y.pass(length)
	return y.boot(y.nodes...)
}

// shutDown stops machines in order, one after the other, while the clients go on.
func (y *year) shutDown(_ context.Context, nodes ...*node) error {
	for _, i := range y.random.Perm(len(nodes)) {
		if err := nodes[i].stop(); err != nil {
			return failed(errNoReturn, err)
		}
	}
	return y.forget(nodes...)
}

// cutPower ends machines at once. On RAM disks, that puts the messages at risk that no archive has yet.
func (y *year) cutPower(ctx context.Context, nodes ...*node) error {
	if y.inRAM {
		if err := y.beginRisk(ctx); err != nil {
			return err
		}
	}
	return y.crash(nodes...)
}

// beginRisk notes that the messages from now until the site's return may be lost. The archives have all earlier ones.
func (y *year) beginRisk(ctx context.Context) error {
	y.risks = append(y.risks, span{from: y.now(), to: 1<<63 - 1})
	_, err := y.awaitArchives(ctx, "dir")
	servers.Wait(ctx, y.upTo(time.Second))
	return err
}

func (y *year) crash(nodes ...*node) error {
	var dead sync.WaitGroup
	for _, n := range nodes {
		dead.Go(n.kill)
	}
	dead.Wait()
	return y.forget(nodes...)
}

// forget empties the RAM disks of machines that are off.
func (y *year) forget(nodes ...*node) (err error) {
	for _, n := range nodes {
		if y.inRAM {
			err = errors.Join(err, os.RemoveAll(n.Store))
		}
	}
	return err
}

func (y *year) boot(nodes ...*node) (err error) {
	for _, n := range nodes {
		if y.bootError != 0 {
			y.clocks[n].setWrong(y.bootError)
		}
		err = errors.Join(err, n.start())
	}
	return err
}

func (y *year) twoPowerFailures(ctx context.Context) error {
	if err := y.outage(ctx, y.cutPower, time.Hour); err != nil {
		return err
	}
	servers.Wait(ctx, y.upTo(2*time.Second))
	return errors.Join(y.crash(y.nodes...), y.boot(y.nodes...))
}

func (y *year) staggeredReturn(ctx context.Context) error {
	err := y.cutPower(ctx, y.nodes...)
	for _, i := range y.random.Perm(len(y.nodes)) {
		servers.Wait(ctx, y.upTo(time.Second))
		y.pass(3 * time.Hour)
		err = errors.Join(err, y.boot(y.nodes[i]))
	}
	return err
}

// lateDisks mounts the disks once each member serves, or says that it waits for its disk.
func (y *year) lateDisks(ctx context.Context) error {
	err := y.cutPower(ctx, y.nodes...)
	for _, n := range y.nodes {
		err = errors.Join(err, n.unmountArchive(), y.boot(n))
	}
	for _, n := range y.nodes {
		err = errors.Join(err, failed(errNoReturn, patiently(ctx, func() error {
			s, err := n.Status()
			if err == nil && !s.Serving && !strings.Contains(s.Waiting, "not mounted") {
				err = fmt.Errorf("%s does not name its missing disk, but says %q", n.Name, s.Waiting)
			}
			return err
		})))
	}
	for _, n := range y.nodes {
		err = errors.Join(err, n.mountArchive())
	}
	return err
}

// fitSpare replaces a machine by one whose archive a cluster with another name and secret has written since the stop.
func (y *year) fitSpare(ctx context.Context) error {
	n := y.anyNode()
	if err := y.shutDown(ctx, y.nodes...); err != nil {
		return err
	}
	y.pass(time.Hour)
	if disk := y.archiveDisks[n]; disk != nil {
		_ = os.Truncate(disk.ballast(), 0) // the spare's disk is not full; there may be no ballast
	}
	archive := n.archiveDir()
	folder, err := os.MkdirTemp(y.Folder, "spare-")
	if err := errors.Join(err, os.RemoveAll(n.Store), os.RemoveAll(archive), os.RemoveAll(n.Path(servers.ConfigFile+".record"))); err != nil {
		return err
	}
	other := servers.Cluster{Name: "south", Folder: folder, Secret: rand.Text() + rand.Text(), Tables: fmt.Sprintf("[archive]\ndir = %q\n[[stream]]\nname = \"SOUTH\"", archive)}
	spares, err := other.OnLoopback(y.target, y.program, 1)
	if err != nil {
		return err
	}
	spare := spares[0]
	if err := errors.Join(os.Link(n.Path("clock"), spare.Path("clock")), spare.Start()); err != nil {
		return err
	}
	err = patiently(ctx, func() error {
		var s siteStatus
		if err := spare.Get("/status", &s); err != nil || len(s.Archives) == 0 || s.Archives[0].Index == 0 {
			return errors.Join(errors.New("the spare has written no archive"), err)
		}
		return nil
	})
	spare.Process.Stop(stopTime)
	return errors.Join(err, y.boot(y.nodes...))
}

func (y *year) deadMachine(ctx context.Context) error {
	n := y.anyNode()
	err := y.crash(n)
	servers.Wait(ctx, y.upTo(time.Second))
	y.pass(10 * day)
	servers.Wait(ctx, y.upTo(time.Second))
	return errors.Join(err, y.boot(n))
}

// oldDisksReturn gives a machine new disks for ten days, and then its old ones. They have a store of a member that was
// replaced, and an archive that is ten days behind.
func (y *year) oldDisksReturn(ctx context.Context) error {
	n := y.anyNode()
	places := []string{n.archiveDir(), n.Store}
	err := n.stop()
	for _, place := range places {
		err = errors.Join(err, os.Rename(place, place+".old"))
	}
	err = errors.Join(err, os.RemoveAll(n.Path(servers.ConfigFile+".record")), y.boot(n), y.awaitService(ctx))
	if err != nil {
		return failed(errNoReturn, err)
	}
	y.pass(10 * day)
	err = errors.Join(y.awaitService(ctx), n.stop())
	for _, place := range places {
		err = errors.Join(err, os.RemoveAll(place), os.Rename(place+".old", place))
	}
	if err := errors.Join(err, y.boot(n), y.awaitService(ctx)); err != nil {
		return failed(errNoReturn, err)
	}
	return y.outage(ctx, y.cutPower, time.Hour)
}

// loseMajority cuts one machine off, and takes the stores of the others. On RAM disks the site goes on from the third store.
// On disks it waits for `holdfast found`, as the runbook says, and that command tells the operator of the loss.
func (y *year) loseMajority(ctx context.Context) error {
	survivor := y.anyNode()
	two := slices.Delete(slices.Clone(y.nodes), survivor.index, survivor.index+1)
	ways := y.tormentor.ways(isolated, survivor.index, y.random)
	err := errors.Join(y.beginRisk(ctx), y.network.cut(ways))
	servers.Wait(ctx, y.upTo(time.Second))
	err = errors.Join(err, y.crash(two...), y.network.join(ways), os.RemoveAll(two[0].Store), os.RemoveAll(two[1].Store), y.boot(two...))
	if err != nil || y.inRAM {
		return err
	}
	y.hasFounded = true
	return failed(errNoReturn, errors.Join(patiently(ctx, y.allAsk), y.found(ctx)))
}

// drainedBacklog leaves an archive that has far more bytes since its last base than a RAM disk can hold.
func (y *year) drainedBacklog(ctx context.Context) error {
	bulk := jetstream.StreamConfig{Name: "BULK"}
	for _, percent := range []int{70, 40} {
		if err := y.sendBulk(ctx, bulk, siteDiskMB*percent/100, bulkBytes); err != nil {
			return err
		}
		if err := errors.Join(y.mayRehearse(ctx), failed(errWrongHealth, y.purge(ctx, bulk.Name))); err != nil {
			return err
		}
	}
	return y.outage(ctx, y.shutDown, time.Hour)
}

// compressedBacklog stops a site whose messages fit on a RAM disk only because they are compressed.
func (y *year) compressedBacklog(ctx context.Context) error {
	const megabytes = siteDiskMB * 2
	logs := jetstream.StreamConfig{Name: "LOGS", Compression: jetstream.S2Compression}
	if err := y.sendBulk(ctx, logs, megabytes, bulkBytes/100); err != nil {
		return err
	}
	if err := y.rehearse(ctx, y.anyNode()); err != nil {
		return err
	}
	if err := errors.Join(y.outage(ctx, y.shutDown, time.Hour), y.awaitService(ctx)); err != nil {
		return err
	}
	size, err := y.streamSize(ctx, logs.Name)
	if sent := uint64(megabytes << 20 / bulkBytes); err == nil && size < sent {
		err = fmt.Errorf("%s has %d of %d messages", logs.Name, size, sent)
	}
	return failed(errUnaccounted, errors.Join(err, y.purge(ctx, logs.Name)))
}

// torture performs the next act of the torture's plan.
func (y *year) torture(ctx context.Context) error {
	a := y.plan.act()
	a.settles = true
	return failed(errNoReturn, y.tormentor.perform(ctx, a))
}

// circumstance is something that lasts while a month's event happens. It begins before the publishers start, and
// ends after the site has returned. It returns its end, which may be nil.
type circumstance struct {
	name  string
	begin func(y *year, ctx context.Context) (end func() error, err error)
}

// circumstances are grouped by their subject. A month has one of each subject, or none.
var circumstances = [][]circumstance{{
	{"the machines boot in 1970", func(y *year, _ context.Context) (func() error, error) {
		return y.bootWrong(-time.Duration(y.clocks[y.nodes[0]].trueDate().Unix()) * time.Second), nil
	}},
	{"the machines boot with last month's date", func(y *year, _ context.Context) (func() error, error) { return y.bootWrong(-month), nil }},
	{"one clock is a year ahead", func(y *year, _ context.Context) (func() error, error) {
		c := y.clocks[y.anyNode()]
		c.setWrong(365 * day)
		return func() error { c.setWrong(0); return nil }, nil
	}},
}, {
	{"the line to the hub is down", func(y *year, _ context.Context) (func() error, error) {
		y.line.Cut()
		return func() error { y.line.Mend(); return nil }, nil
	}},
	{"the hub is off", func(y *year, _ context.Context) (func() error, error) {
		y.hub.nodes[0].kill()
		return y.hub.nodes[0].start, nil
	}},
	{"the bucket responds with 403", refusingBucket(403)},
	{"the bucket responds with 404", refusingBucket(404)},
	{"the bucket responds with 500", refusingBucket(500)},
	{"the bucket sends half an object", func(y *year, _ context.Context) (func() error, error) {
		return func() error { y.bucket.cutsNext.Store(true); return nil }, nil // the restore follows
	}},
}, {
	{"the workers crash in a loop", func(y *year, _ context.Context) (func() error, error) {
		y.workers.crashes.Store(true)
		return func() error { y.workers.crashes.Store(false); return nil }, nil
	}},
	{"the workers' user is narrowed by mistake", func(y *year, _ context.Context) (func() error, error) {
		const right, wrong = `"WORK/workers"`, `"WORK/wokrers"`
		return func() error { return y.deploy(wrong, right) }, y.deploy(right, wrong)
	}},
	{"a worker stays away from its alerts", (*year).absentWorker},
	{"a reading of the MQTT device is too large", (*year).largeReading},
	{"a full stream refuses plain publishes", (*year).fullStream},
}, {
	{"one archive's disk is read-only", (*year).readOnlyArchive},
	{"one archive's disk is tight", (*year).tightArchive},
	{"one archive's disk is full", (*year).fullArchive},
	{"one archive vanishes", (*year).vanishedArchive},
}}

// bootWrong gives each machine that boots a wrong date. NTP corrects it an hour after the site has returned.
func (y *year) bootWrong(by time.Duration) (end func() error) {
	y.bootError = by
	return func() error {
		y.bootError = 0
		y.pass(time.Hour)
		for _, c := range y.clocks {
			c.setWrong(0)
		}
		return nil
	}
}

func refusingBucket(status int32) func(*year, context.Context) (func() error, error) {
	return func(y *year, _ context.Context) (func() error, error) {
		y.bucket.refusal.Store(status)
		return func() error { y.bucket.refusal.Store(0); return nil }, nil
	}
}

// absentWorker leaves alerts to a consumer that is removed after a day without its worker. The worker creates it
// again at its return, and must get each alert unless the status reports the loss.
func (y *year) absentWorker(ctx context.Context) (func() error, error) {
	var consumer jetstream.Consumer
	create := func(s jetstream.Stream) (err error) {
		consumer, err = s.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "pager", InactiveThreshold: day})
		return err
	}
	alerts, pager := &publisher{}, &reader{}
	err := y.withStream(ctx, alertsStream, create)
	for range 5 {
		s := sent{id: "alert-" + rand.Text(), began: y.now()}
		err = errors.Join(err, patiently(ctx, func() error {
			ack, err := y.sensors[0].Publish(ctx, "alerts.fire", payload(s.id))
			if err == nil {
				s.seq, s.ended = ack.Sequence, y.now()
				alerts.add(s)
			}
			return err
		}))
	}
	h := &history{stream: alertsStream, publishers: []*publisher{alerts}}
	return func() error {
		err := errors.Join(y.withStream(ctx, alertsStream, create), patiently(ctx, func() error {
			_ = y.fetch(consumer, pager) // only the alerts that it has got count
			return y.account(h, pager.ids(), lossReport(alertsStream))
		}))
		return failed(errUnaccounted, errors.Join(err, y.purge(ctx, alertsStream)))
	}, failed(errWrongHealth, err)
}

// largeReading holds the device up until the operator raises the limit. The device repeats the readings behind the
// large one, which must not be stored again.
func (y *year) largeReading(ctx context.Context) (func() error, error) {
	const limit, behind = 1000, 3
	err := y.update(ctx, readingsStream, func(c *jetstream.StreamConfig) { c.MaxMsgSize = limit })
	before, sizeErr := y.streamSize(ctx, readingsStream)
	if err := errors.Join(err, sizeErr); err != nil {
		return nil, failed(errWrongHealth, err)
	}
	y.device.measure(limit)
	for range behind {
		y.device.measure(0)
	}
	for range 4 {
		if y.device.flush() == nil {
			return nil, failed(errUnaccounted, errors.New("a reading above max_msg_size is acknowledged"))
		}
	}
	after, err := y.streamSize(ctx, readingsStream)
	if err == nil && after > before+behind {
		err = fmt.Errorf("%d readings behind a refused one have become %d messages", behind, after-before)
	}
	return nil, failed(errUnaccounted, err)
}

// fullStream sends more than a stream takes, without asking for acknowledgements. Only the status can tell.
func (y *year) fullStream(ctx context.Context) (func() error, error) {
	const limit = 5
	err := y.update(ctx, eventsStream, func(c *jetstream.StreamConfig) { c.MaxMsgs = limit })
	if err == nil {
		err = patiently(ctx, func() error {
			return errors.Join(y.sensors[0].Conn().Publish("events.door", nil), y.reports(`stream "EVENTS".* has refused`))
		})
	}
	if err != nil {
		err = fmt.Errorf("%s refuses messages, and %w", eventsStream, err)
	}
	return nil, failed(errWrongHealth, err)
}
