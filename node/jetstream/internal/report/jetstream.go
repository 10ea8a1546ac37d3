package report

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// pageOfAccounts is how many accounts a report lists if the request sets no limit.
	pageOfAccounts = 1024
	// MaxReports bounds the unfinished reports. They are built one after the other, and each takes as
	// much memory as a response may have.
	MaxReports = 64
	// A report is built in pieces that cost reportPiece, and other work gets a turn in between. A
	// stream that is only counted costs 1, and a description costs describeCost. 10,000 streams with
	// 100,000 consumers take 860 pieces of about a millisecond each.
	reportPiece  = 1024
	describeCost = 8
)

// packedHeader is the header of a compressed response (sendInternalResponse of the NATS server).
const packedHeader = "NATS/1.0\r\nContent-Encoding: snappy\r\n\r\n"

// jetStreamReport describes the streams and consumers of a node, in the detail that was requested. It
// omits those that are deleted while it is built. The numbers of different streams are from different
// moments.
type jetStreamReport struct {
	*query
	asked server.JSzOptions
	leads bool // this node leads
	total server.JSInfo

	accounts  []*machine.Account  // still to come
	ahead     int                 // accounts to skip (JSzOptions.Offset)
	most      int                 // accounts to describe after those
	streams   []*machine.Stream   // still to come in the current account
	consumers []*machine.Consumer // still to be described in the current stream
	groups    []*machine.Consumer // consumers of the current stream whose Raft group is still to be written
	inAccount bool                // the current account is described
	describes bool                // the streams of the current account are described too
	open      bool                // the object of a stream is open

	outline outline
	buffer  bytes.Buffer
	packer  *s2.Writer // nil if the report is not compressed
}

// reportJsz begins a report of all accounts.
func (rs *Service) reportJsz(q *query) {
	var asked server.JszEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	if asked.LeaderOnly && !rs.leadsCluster() {
		if q.deliver != nil {
			q.deliver(nil)
		}
		return
	}
	asked.Streams = asked.Streams || asked.Consumer
	r := &jetStreamReport{query: q, asked: asked.JSzOptions, leads: rs.leadsCluster(), accounts: rs.reportedAccounts()}
	switch one := slices.IndexFunc(r.accounts, func(a *machine.Account) bool { return wire.AccountName(a.Name()) == asked.Account }); {
	case one >= 0:
		r.ahead, r.most = one, 1
	case asked.Accounts || asked.Streams && asked.Account == "":
		r.ahead, r.most = max(asked.Offset, 0), asked.Limit
		if asked.Limit <= 0 {
			r.most = pageOfAccounts
		}
	}
	r.total = server.JSInfo{
		ID: q.info.ID, Now: rs.Time(), Config: *rs.storage(), Limits: rs.jetStreamLimits(), Meta: describeMeta(rs.Node.Cluster(), rs.Members()), Total: len(r.accounts),
	}
	r.total.API, r.total.Accounts = rs.allAPIStats(), len(r.accounts)
	rs.begin(r)
	r.outline.begin("", struct{}{})
}

// reportAccountJsz begins a report of an account.
func (rs *Service) reportAccountJsz(q *query) {
	var asked server.JszEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	if !rs.servesAccount(q.account) {
		inspect(rs, q, func(s *server.Server) (struct{}, error) {
			if _, gone := s.Accountz(&server.AccountzOptions{Account: q.account}); gone != nil {
				return struct{}{}, fmt.Errorf("account %q not found", q.account)
			}
			return struct{}{}, fmt.Errorf("account %q not jetstream enabled", q.account)
		}, func(struct{}) {})
		return
	}
	r := &jetStreamReport{query: q, asked: asked.JSzOptions, leads: rs.leadsCluster(), accounts: []*machine.Account{rs.Machine.Account(wire.MachineAccount(q.account))}, most: 1}
	r.asked.Account = q.account
	rs.begin(r)
}

// begin queues a report behind the others.
func (rs *Service) begin(r *jetStreamReport) {
	r.outline.out = &r.buffer
	if r.packed {
		r.packer = s2.NewWriter(&r.buffer, s2.WriterConcurrency(1), s2.WriterSnappyCompat())
		r.outline.out = r.packer
	}
	from := r.outline.encode(r.info)
	r.outline.text(`{"server":`)
	r.outline.write(from)
	r.outline.text(`,"data":`)
	if len(rs.reports) >= MaxReports {
		rs.refuse(r.query, failedRequest, errManyReports)
		return
	}
	rs.reports = append(rs.reports, r)
}

var errManyReports = errors.New("too many reports are in progress, try again later")

// reportedAccounts returns the accounts that have JetStream or streams, ordered by name.
func (rs *Service) reportedAccounts() []*machine.Account {
	all := rs.Machine.AccountsWithStreams()
	for _, name := range rs.Served {
		if a := rs.Machine.Account(name); !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, func(a, b *machine.Account) int {
		return cmp.Compare(wire.AccountName(a.Name()), wire.AccountName(b.Name()))
	})
	return all
}

func (rs *Service) leadsCluster() bool {
	cluster := rs.Node.Cluster()
	return cluster == nil || cluster.Leader == rs.NodeName
}

// Flush builds one piece of the oldest report.
func (rs *Service) Flush() {
	if len(rs.reports) == 0 {
		return
	}
	r := rs.reports[0]
	for cost := 0; cost < reportPiece; {
		step, done := r.step(rs)
		cost += step
		if done || r.buffer.Len() > rs.MaxResponse {
			rs.reports = slices.Delete(rs.reports, 0, 1)
			rs.finish(r)
			return
		}
	}
}

// finish sends a report.
func (rs *Service) finish(r *jetStreamReport) {
	var header []byte
	if r.packer != nil {
		header = []byte(packedHeader)
		_ = r.packer.Close() // writing to a buffer cannot fail
	}
	rs.publishReport(r.query, header, r.buffer.Bytes(), r.outline.err)
}

// step writes the next item of the report, and returns its cost.
func (r *jetStreamReport) step(rs *Service) (cost int, done bool) {
	switch {
	case len(r.consumers) > 0:
		c := r.consumers[0]
		r.consumers = r.consumers[1:]
		if rs.Machine.ConsumerOf(c.Incarnation()) == c {
			r.writeConsumer(rs, c)
		}
	case len(r.groups) > 0:
		c := r.groups[0]
		r.groups = r.groups[1:]
		r.outline.add("consumer_raft_groups", &server.RaftGroupDetail{Name: c.Name(), RaftGroup: rs.host.Self.Describer.RaftGroup("C", c.Incarnation())})
	case r.open:
		r.outline.end(struct{}{})
		r.open = false
	case len(r.streams) > 0:
		s := r.streams[0]
		r.streams = r.streams[1:]
		if rs.Machine.StreamOf(s.Incarnation()) == s {
			r.writeStream(rs, s)
		}
		if !r.describes {
			return 1, false
		}
	case r.inAccount:
		r.outline.end(struct{}{})
		if r.inAccount = false; r.account != "" {
			r.outline.text("}")
			return 1, true
		}
	case len(r.accounts) > 0:
		a := r.accounts[0]
		r.accounts = r.accounts[1:]
		r.writeAccount(rs, a)
	default:
		r.outline.end(&r.total)
		r.outline.text("}")
		return 1, true
	}
	return describeCost, false
}

// writeAccount counts an account, and opens its object if it is described.
func (r *jetStreamReport) writeAccount(rs *Service, a *machine.Account) {
	detail := server.AccountDetail{Name: cmp.Or(rs.Titles[a.Name()], wire.AccountName(a.Name())), Id: wire.AccountName(a.Name())}
	detail.Memory, detail.Store = a.Usage()
	reservedMemory, reservedStore := a.Reserved()
	if limits := a.Limits(); limits.Tiers == (machine.Tiers{}) {
		detail.ReservedMemory, detail.ReservedStore = uint64(limits.MaxMemory), uint64(limits.MaxStore)
	}
	if o := rs.peerOf(a); o.Account == a {
		stats := o.API.Stats()
		detail.API.Total, detail.API.Errors = stats.Total, stats.Errors
	}
	total := &r.total
	memory, store := a.Stored() // an account reports the usage of all replicas, but a node only its own
	total.Memory, total.Store = total.Memory+memory, total.Store+store
	total.ReservedMemory, total.ReservedStore = total.ReservedMemory+reservedMemory, total.ReservedStore+reservedStore
	if r.ahead > 0 {
		r.ahead--
	} else if r.most > 0 {
		r.most--
		r.inAccount = true
		r.outline.begin("account_details", &detail)
	}
	r.describes = r.inAccount && r.asked.Streams && (r.leads || !r.asked.StreamLeaderOnly)
	r.streams = a.Streams()
}

// writeStream counts a stream, and opens its object if it is described.
func (r *jetStreamReport) writeStream(rs *Service, s *machine.Stream) {
	state := rs.host.DescriberOf(s.Account()).State(s)
	total := &r.total
	total.Streams++
	total.Messages, total.Bytes, total.Consumers = total.Messages+state.Msgs, total.Bytes+state.Bytes, total.Consumers+state.Consumers
	if r.asked.RaftGroups && r.leads {
		total.StreamsLeader, total.ConsumersLeader = total.StreamsLeader+1, total.ConsumersLeader+state.Consumers
	}
	if !r.describes {
		return
	}
	detail := server.StreamDetail{Name: s.Name(), Created: s.Created(), State: state}
	detail.Mirror, detail.Sources = rs.peerOf(s.Account()).Describer.Sources(s)
	detail.Cluster = rs.host.Self.Describer.Group("S", s.Incarnation())
	if r.asked.Config {
		detail.Config = s.Config() // as it is stored
	}
	if detail.Cluster == nil { // a single server names itself only here
		detail.Cluster = &server.ClusterInfo{Leader: r.info.Name}
	}
	if r.asked.RaftGroups {
		detail.RaftGroup = detail.Cluster.RaftGroup
	}
	r.outline.begin("stream_detail", &detail)
	r.open = true
	if !r.asked.Consumer {
		return
	}
	public := describe.PublicConsumers(s)
	r.consumers = slices.Concat(public, rs.host.DescriberOf(s.Account()).Hosted(s))
	if r.asked.DirectConsumer {
		r.consumers = append(r.consumers, slices.DeleteFunc(s.Consumers(), func(c *machine.Consumer) bool { return !c.Direct() })...)
	}
	if detail.RaftGroup != "" {
		r.groups = public
	}
}

func (r *jetStreamReport) writeConsumer(rs *Service, c *machine.Consumer) {
	info := rs.host.DescriberOf(c.Stream().Account()).Consumer(c)
	if !r.leads && !c.IsCursor() {
		info.NumPending = 0 // as in nats-server; tools add up the reports of all servers
	}
	info.Config = nil
	if r.asked.Config {
		info.Config = c.Config()
	}
	if c.Direct() {
		r.outline.add("direct_consumer_detail", info)
	} else {
		r.outline.add("consumer_detail", info)
	}
}

// describeMeta describes the cluster as JetStream's meta group. It returns nil on a single node.
func describeMeta(cluster *server.ClusterInfo, members int) *server.MetaClusterInfo {
	if cluster == nil {
		return nil
	}
	return &server.MetaClusterInfo{
		Name: cluster.Name, Leader: cluster.Leader, Peer: cluster.Leader, Replicas: cluster.Replicas,
		Size: members, QuorumNeeded: members/2 + 1,
	}
}
