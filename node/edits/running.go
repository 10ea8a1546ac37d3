package edits

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"time"

	"holdfast/internal/forecast"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/machine"
	"holdfast/node/member"
	"holdfast/node/process/impact"
	"holdfast/node/serving/definition"
)

// Parts are the parts of a node that its event loop owns.
type Parts struct {
	Member *member.Member
	Links  *natsembed.Links
	Server *natsembed.Server // nil until it runs
	Mesh   *tls.Config       // nil without [cluster.tls]
	// ExcessQueued counts the messages of the MQTT queues that exceed some limits.
	ExcessQueued func(impact.QueueLimits) uint64
	// AbsentSessions counts the MQTT sessions that have been absent for so long.
	AbsentSessions func(seconds uint32) int
}

// running collects the state with which a proposal is compared.
func (r *Reviewer) running(ctx context.Context, proposal *impact.Proposal) (impact.Running, error) {
	cfg, running := r.options.Config, impact.Running{Now: time.Now()}
	_, _, running.KeyError = cfg.StoreKeys()
	var srv *natsembed.Server
	var reports []siteReport
	err := r.options.Node.Visit(ctx, func(p Parts) {
		srv, running.Mesh = p.Server, p.Mesh
		running.IsEmpty, running.Channels = p.Member.Machine().StreamCount() == 0, p.channels(cfg)
		running.DataBytes = p.Member.Machine().LiveBytes() // the status may be older than a purge
		running.IsStoreInPlace = p.Member.Serving() && p.Member.Store().Attached() == nil
		running.LacksMQTTData = p.Member.Serving() && !p.Member.Machine().HasMQTT()
		running.ExcessQueued = p.ExcessQueued(proposal.Queues)
		running.ExpiringSessions = p.AbsentSessions(proposal.Queues.AbsenceSeconds)
		running.BridgeBacklogs = p.bridgeBacklogs()
		running.Misspellings = definition.StoredMisspellings(p.Member.Machine(), proposal.Misspellings)
		if cfg.IsHub() {
			reports = p.siteReports()
		}
	})
	if err == nil && srv == nil {
		err = errors.New("the node is still starting; try again when it accepts clients")
	}
	if err == nil && proposal.Definitions != nil {
		running.Streams, err = r.options.Node.Predict(ctx, proposal.Definitions)
	}
	if err != nil {
		return impact.Running{}, err
	}
	running.Connections, running.HasUplink, running.Sites = srv.Connections(), srv.Uplinks() > 0, sitesOf(reports)
	running.StoreBytes = r.options.Board.Status().StoreBytes
	running.DataBytes = min(running.DataBytes, running.StoreBytes) // the files may be compressed
	running.Peers = r.peers()
	running.Logins = r.options.Record.Logins()
	return running, nil
}

func (r *Reviewer) peers() (peers []impact.Peer) {
	for _, m := range r.options.Board.Status().Members {
		if m.Name != r.options.Config.Name {
			report, _ := r.options.Observer.Beacon().Of(m.Name)
			peers = append(peers, impact.Peer{Name: m.Name, HasData: m.Connected && m.Votes, Boot: report.Boot})
		}
	}
	return peers
}

func (p Parts) bridgeBacklogs() map[impact.Bridge]uint64 {
	backlogs := map[impact.Bridge]uint64{}
	for _, r := range p.Member.Machine().MQTTRegistries() {
		for _, s := range r.Bridges() {
			name, _ := mqttlog.BridgeName(s.ClientID)
			backlogs[impact.Bridge{Account: r.Account, Name: name}] = s.Messages()
		}
	}
	return backlogs
}

// channels returns those of NATS Streaming.
func (p Parts) channels(cfg *config.Config) (all []forecast.Channel) {
	if cfg.Stan == nil {
		return nil
	}
	account, _ := p.Links.StreamingAccount(cfg.Stan) // the start has checked it
	for _, channel := range p.Member.Machine().Account(account).Streaming().Channels() {
		extent := channel.Extent()
		all = append(all, forecast.Channel{Name: channel.Name, Messages: int64(extent.Msgs), Bytes: int64(extent.Bytes)})
	}
	return all
}

// siteReport is the last report of one member of a site.
type siteReport struct {
	machine.Message
	storedAt time.Time
}

// siteReports runs on the loop. A site whose report cannot be read counts as one that has never reported.
func (p Parts) siteReports() (reports []siteReport) {
	for _, account := range p.Member.Machine().AccountsWithStreams() {
		stream := account.Stream(sitelink.ReportStreamName)
		if stream == nil {
			continue
		}
		for stored, found := stream.Next(0, ">"); found; stored, found = stream.Next(stored.Seq+1, ">") {
			if message, isRead := p.Member.ReadMessage(stored.Location); isRead {
				reports = append(reports, siteReport{message, time.Unix(0, stored.Stamp)})
			}
		}
	}
	return reports
}

func sitesOf(reports []siteReport) []fleet.Site {
	if len(reports) == 0 {
		return nil
	}
	table := fleet.NewTable(0)
	for _, r := range reports {
		table.Take(strings.TrimPrefix(string(r.Subject), sitereport.DefaultPrefix+"."), r.Payload, r.storedAt)
	}
	newest := slices.MaxFunc(reports, func(a, b siteReport) int { return a.storedAt.Compare(b.storedAt) })
	return table.View(newest.storedAt).Sites // the log's time, because this machine's clock may be wrong
}
