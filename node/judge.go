package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/forecast"
	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/config"
	"holdfast/node/internal/embedding/natsembed"
	"holdfast/node/internal/process/impact"
	"holdfast/node/internal/process/reload"
	"holdfast/node/machine"
)

// This file gives package impact the state of the running node. edits.go has the side of the commands.

// announceTimeout keeps a member that hangs from blocking the reloads of the others.
const announceTimeout = 15 * time.Second

func (n *Node) openJudge() error {
	started, err := impact.Describe(n.config)
	if err != nil {
		return err
	}
	file, _ := n.config.Origin()
	n.judge = impact.NewJudge(n.config.Name, file, started)
	go func() { n.observer.SetBoot(n.judge.NextBoot()) }() // the start does not wait for the archive's disk
	return nil
}

// AllowLoss says that the consequences of the node's files, as they are now, are intended. The next reload then
// applies them, although they lose data or cut somebody off. It must not be called on the loop.
func (n *Node) AllowLoss() error {
	next, err := n.config.Reread(n.checkReload)
	if err != nil {
		return err
	}
	_, verdict, err := weigh(next, n.compareHere)
	if err == nil {
		n.judge.Allow(verdict.Harms)
		n.record.Next.AllowLoss(next)
	}
	return err
}

// prepareJudge is the step of a reload that refuses harmful files.
func (n *Node) prepareJudge(next *config.Config) (reload.Change, error) {
	proposal, verdict, err := weigh(next, func(proposal *impact.Proposal) (impact.Verdict, error) {
		n.announceBoot(proposal)
		return n.compareHere(proposal)
	})
	refused, others := verdict.Refused()
	if err == nil && len(refused) > 0 {
		err = HarmError(refused)
	}
	if err != nil {
		n.observer.SetBoot(n.judge.NextBoot())
		return reload.Change{}, err
	}
	change := reload.Change{Apply: func() error {
		n.judge.Applied(proposal)
		n.record.Next.Reloaded(next)
		n.observer.SetBoot(n.judge.NextBoot())
		return nil
	}}
	if verdict.HasNewMeshAuthority {
		change.RestartKeys = []string{"cluster.tls.ca"}
	}
	for _, h := range others {
		change.Warnings = append(change.Warnings, h.String())
	}
	return change, nil
}

// announceBoot tells the other members of files with which a boot leaves this one less, and waits until they have heard.
// So of two members that reload at once, at least one knows of the other's files.
func (n *Node) announceBoot(proposal *impact.Proposal) {
	present := n.judge.NextBoot()
	boot := present.Worst(n.judge.BootWith(proposal))
	if boot == present {
		return
	}
	n.observer.SetBoot(boot)
	hasNotHeard := func(m MemberStatus) bool {
		report, _ := n.observer.Beacon().Of(m.Name)
		heard, isKnown := report.HeardBoots[n.config.Name]
		return report.Boot != nil && (!isKnown || heard != boot) // a member that is down has no Boot
	}
	deadline := time.Now().Add(announceTimeout)
	for slices.ContainsFunc(n.board.Status().Members, hasNotHeard) && time.Now().Before(deadline) {
		time.Sleep(orderPause)
	}
}

func (n *Node) compareHere(proposal *impact.Proposal) (impact.Verdict, error) {
	return reloadPages{n}.Compare(context.Background(), proposal)
}

// reloadPages implements monitor.Reloads.
type reloadPages struct{ *Node }

func (n reloadPages) Origin() impact.Origin {
	file, overrides := n.config.Origin()
	return impact.Origin{File: file, Overrides: overrides}
}

func (n reloadPages) Reload() (string, error) {
	if err := n.Node.Reload(); err != nil {
		return "", err
	}
	var text strings.Builder
	outcome := n.reloader.Outcome()
	for _, warning := range outcome.Warnings {
		fmt.Fprintln(&text, "warning:", warning)
	}
	if len(outcome.RestartKeys) > 0 {
		fmt.Fprintln(&text, "these keys take effect only with a restart of this node:", strings.Join(outcome.RestartKeys, ", "))
	}
	fmt.Fprintln(&text, "reloaded", n.Origin().File)
	return text.String(), nil
}

func (n reloadPages) Compare(ctx context.Context, proposal *impact.Proposal) (impact.Verdict, error) {
	running := impact.Running{Now: time.Now()}
	_, _, running.KeyError = n.config.StoreKeys()
	var srv *natsembed.Server
	var reports []siteReport
	err := n.callWithin(ctx, func() {
		srv = n.server
		_, running.Mesh = n.peers.Credentials()
		running.IsEmpty, running.Channels = n.member.Machine().StreamCount() == 0, n.channels()
		running.DataBytes = n.member.Machine().LiveBytes() // the status may be older than a purge
		running.ExcessQueued = n.member.QueuedAtRisk(brokerSettings(proposal.Queues))
		if n.config.IsHub() {
			reports = n.siteReports()
		}
	})
	if err == nil && srv == nil {
		err = errors.New("the node is still starting; try again when it accepts clients")
	}
	if err == nil && proposal.Definitions != nil {
		running.Streams, err = n.predictHere(ctx, proposal.Definitions)
	}
	if err != nil {
		return impact.Verdict{}, err
	}
	running.Connections, running.HasUplink, running.Sites = srv.Connections(), srv.Uplinks() > 0, sitesOf(reports)
	status := n.board.Status()
	running.StoreBytes = status.StoreBytes
	running.DataBytes = min(running.DataBytes, status.StoreBytes) // the files may be compressed
	for _, m := range status.Members {
		if m.Name != n.config.Name {
			report, _ := n.observer.Beacon().Of(m.Name)
			running.Peers = append(running.Peers, impact.Peer{Name: m.Name, HasData: m.Connected && m.Votes, Boot: report.Boot})
		}
	}
	verdict := n.judge.Compare(proposal, running)
	verdict.Harms = append(verdict.Harms, n.record.Next.Harms(proposal.Storage)...)
	return verdict, nil
}

// channels returns those of NATS Streaming. It runs on the loop.
func (n *Node) channels() (all []forecast.Channel) {
	if n.config.Stan == nil {
		return nil
	}
	account, _ := n.links.StreamingAccount(n.config.Stan) // the start has checked it
	for _, channel := range n.member.Machine().Account(account).Streaming().Channels() {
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
func (n *Node) siteReports() (reports []siteReport) {
	for _, account := range n.member.Machine().AccountsWithStreams() {
		stream := account.Stream(sitelink.ReportStreamName)
		if stream == nil {
			continue
		}
		for stored, found := stream.Next(0, ">"); found; stored, found = stream.Next(stored.Seq+1, ">") {
			if message, isRead := n.member.ReadMessage(stored.Location); isRead {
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
