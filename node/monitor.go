package node

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"holdfast/internal/host/beacon"
	"holdfast/internal/host/mounts"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/member"
	"holdfast/node/recovery/backup"
	"holdfast/node/status/collect/statusbuilder"
	"holdfast/node/status/events"
	"holdfast/node/status/findings"
	"holdfast/node/status/monitor"
	"holdfast/node/status/monitor/stanz"
	"holdfast/wal"
)

// listenMonitor starts the monitor, and tells the commands on this machine where it is.
func (n *Node) listenMonitor() (err error) {
	cfg := n.config
	n.monitor, err = monitor.Listen(monitor.Options{Address: cfg.Monitor.Listen, Board: n.board, Operator: operator{n}, Logger: n.logger, Routes: n.addRoutes})
	if err != nil {
		return err
	}
	traits := beacon.Traits{Store: cfg.Store, Member: cfg.Name, Cluster: cfg.Cluster.Name, Clients: cfg.NATS.Listen, Monitor: n.monitor.Addr().String()}
	if files := cfg.Files(); len(files) > 0 {
		traits.File = files[0]
	}
	if n.beacon, err = beacon.Announce(traits); err != nil {
		n.logger.Warn("cannot announce the monitor; commands find this node only by monitor.listen or --monitor", "error", err)
	}
	return nil
}

// addRoutes adds the metrics, the status page and backups to the monitor.
func (n *Node) addRoutes(monitor *monitor.Monitor) {
	n.observer.AddRoutes(monitor)
	monitor.ServeDefinitions(definitionPages{n})
	monitor.ServeStreams(streamPages{n})
	monitor.ServeSessions(n.sessionPages())
	monitor.ServeClients(n.clientPages)
	monitor.ServeEvents(n.siteEvents)
	monitor.ServeRetained(n.retainedPages())
	monitor.ServeImports(n.importDatabase)
	monitor.ServeBridges(bridgePages{n})
	monitor.ServeReloads(reloadPages{Reviewer: n.reviewer, reloader: n.reloader})
	sender := backup.NewHandler(n.beginBackup, n.logger)
	monitor.HandleForOperator("POST "+backup.OutcomePath, sender.Outcomes(func() {
		n.journal.Warn(findings.FailedBackup, "a backup has failed; the output of its command has the cause")
	}))
	monitor.HandleForOperator("GET "+backup.DevicePath, backup.ServeDevice(func() string { return mounts.DeviceOf(n.config.Store) }))
	monitor.HandleForOperator("POST "+backup.DeletionPath, backup.ServeDeletions(func(d backup.Deletion) {
		n.journal.AddAbout(events.BackupDeleted, "", d.Name, d.String())
	}))
	var backups http.Handler = sender
	switch {
	case n.keys.Current != nil:
		backups = backup.RequireConsent(backups, "its store is encrypted")
	case n.config.BackupRecipientsFile != "": // the command may have read another configuration, or none
		backups = backup.RequireConsent(backups, "it was started with backup_recipients_file")
	}
	monitor.HandleForOperator("GET "+backup.Path, backups)
	monitor.HandleForOperator("POST "+backup.Path, backups)
}

// beginBackup implements backup.Source for an operator.
func (n *Node) beginBackup(ctx context.Context, abort func(cause error)) (*backup.Snapshot, error) {
	return n.beginSnapshot(ctx, &member.Backup{Failed: abort, FinishesErasures: true})
}

// beginBase implements backup.Source for an archive. That has the erased messages in its log anyway, and must not wait.
func (n *Node) beginBase(ctx context.Context, abort func(cause error)) (*backup.Snapshot, error) {
	return n.beginSnapshot(ctx, &member.Backup{Failed: abort})
}

// beginSnapshot completes a request, and waits until the loop has carried it out.
func (n *Node) beginSnapshot(ctx context.Context, request *member.Backup) (*backup.Snapshot, error) {
	if n.board.Status() == nil { // the store is still being opened, and no event loop runs
		return nil, errors.New(n.board.StartState())
	}
	ready := make(chan *backup.Snapshot, 1)
	end := func() { n.mail.call(func() { n.member.EndBackup(request) }) }
	request.Ready = func(export *wal.Export, index uint64) {
		_, bytes := export.Progress()
		began := time.Now().UTC()
		stored := statusbuilder.CountStored(n.member.Machine())
		contents := &backup.Contents{Streams: stored.Streams, Messages: stored.InStreams, OfMQTT: stored.Retained + stored.Queued}
		foundings := slices.Clone(n.member.Local().Foundings)
		ready <- &backup.Snapshot{
			Header: backup.Header{Cluster: n.config.Cluster.Name, Member: n.config.Name, Release: Version, Time: began, Index: index, Bytes: bytes,
				Level: export.Level(), Contents: contents, HasErased: request.Erasures.Finished < request.Erasures.Due},
			Erasures: request.Erasures.All, FinishedErasures: request.Erasures.Finished,
			Next: backup.AwaitRepairs(ctx, export, n.mayOmit(index)), LastIndex: n.member.Store().Last, Release: end,
			Select: export.Select, Store: n.member.Store(), Split: export.Split, LogTime: n.member.LogTime(), DateOffset: n.dateOffset(),
			Lacks: n.record.BackupWitness(n.member), Foundings: foundings,
			Sent: func() {
				n.observer.NoteBackup(began, foundings)
				n.journal.Add(events.Backup, "made a backup")
				n.mail.call(func() {}) // a resting loop renews its status after a call
			},
		}
	}
	n.mail.call(func() { n.member.BeginBackup(request) })
	select {
	case snapshot := <-ready:
		return snapshot, nil
	case <-n.done:
		return nil, errEnded
	case <-ctx.Done():
		end()
		return nil, context.Cause(ctx)
	}
}

// mayOmit returns the backup.MayOmit of a backup that ends at the index last.
func (n *Node) mayOmit(last uint64) backup.MayOmit {
	return func(ctx context.Context, entry uint64) (bool, error) {
		var may bool
		var refusal error
		if err := n.callWithin(ctx, func() { may, refusal = n.member.BackupMayOmit(entry, last) }); err != nil {
			return false, err
		}
		return may, refusal
	}
}

// serveNATSPages puts JetStream's reports on the node's monitor and on that of the NATS server.
func (n *Node) serveNATSPages(srv *natsembed.Server) error {
	if !n.links.HasJetStream() { // the server's own pages are right: JetStream is off
		n.monitor.ServeNATSPages(srv.NATS(), nil)
		return nil
	}
	n.monitor.ServeNATSPages(srv.NATS(), n.report)
	return monitor.ServeJetStreamPages(srv.NATS(), srv.MonitorBasePath(), n.report)
}

// report implements monitor.ReportFunc by running Member.Report on the loop.
func (n *Node) report(ctx context.Context, kind string, payload []byte) ([]byte, error) {
	type result struct {
		body []byte
		err  error
	}
	results := make(chan result, 1)
	n.mail.call(func() {
		if !n.member.Report(kind, payload, func(body []byte) { results <- result{body: body} }) {
			results <- result{err: monitor.ErrBusy}
		}
	})
	select {
	case r := <-results:
		return r.body, r.err
	case <-n.done:
		return nil, errEnded
	case <-ctx.Done():
		return nil, monitor.ErrBusy
	}
}

// openStreaming serves the pages of NATS Streaming, and returns the options of its front end. It
// returns nil without a [stan] table.
func (n *Node) openStreaming() (*member.Streaming, error) {
	if n.config.Stan == nil {
		return nil, nil
	}
	account, err := n.links.StreamingAccount(n.config.Stan)
	if err != nil {
		return nil, err
	}
	streaming := &member.Streaming{Settings: n.config.Stan.Settings(), Account: account, Lone: n.links.Lone()}
	inspect := func(ctx context.Context, read func(*stanz.View)) error {
		return n.callWithin(ctx, func() {
			status := n.board.Status()
			view := stanz.View{
				Registry: n.member.Machine().Account(account).Streaming(), Traffic: streaming.Traffic,
				Clustered: len(status.Members) > 1, Role: status.Role,
			}
			if info := n.serverInfo(); info != nil {
				view.ServerID = info.ID
			}
			read(&view)
		})
	}
	for path, handler := range stanz.Routes(stanz.Options{Settings: streaming.Settings, NodeName: n.config.Name, Version: Version, Inspect: inspect}) {
		n.monitor.Handle("GET "+path, handler)
	}
	return streaming, nil
}
