package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/host/shell"
	"holdfast/internal/mosquitto/database"
	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/serving/streamcheck"
)

// importDatabase implements monitor.Importer. The import goes on if its caller leaves.
func (n *Node) importDatabase(ctx context.Context, content []byte, options database.ImportOptions) (summary string, err error) {
	summary, err = n.runImport(ctx, content, options)
	switch {
	case errors.Is(err, broker.ErrUnconfirmed):
		return "", errors.New("this node has stopped leading, so " + options.UnknownOutcome())
	case errors.Is(err, broker.ErrEmptied):
		return "", err
	case err != nil:
		return "", fmt.Errorf("nothing was imported: %w", err)
	}
	n.logger.Info("imported Mosquitto's database", "content", summary)
	return "imported " + summary + "\n", nil
}

func (n *Node) runImport(ctx context.Context, content []byte, options database.ImportOptions) (summary string, err error) {
	db, err := database.Parse(content)
	if err != nil {
		return "", err
	}
	maxPayloadBytes := max(n.links.Settings().MaxPayload, min(options.MaxPayloadBytes, server.MAX_PAYLOAD_MAX_SIZE))
	plan, err := broker.PlanImport(db, options, time.Now().Unix(), maxPayloadBytes)
	if err != nil {
		return "", err
	}
	outcome := make(chan error, 1)
	done := func(err error) { outcome <- err }
	n.mail.call(func() {
		if err := n.beginImport(plan, options.Account, done); err != nil {
			done(err)
		}
	})
	select {
	case err = <-outcome:
		return plan.Summary(), err
	case <-n.done:
	case <-ctx.Done():
	}
	return "", broker.ErrUnconfirmed
}

// beginImport runs on the loop.
func (n *Node) beginImport(plan *broker.ImportPlan, account string, done func(error)) error {
	if n.links.KeepsGateway() {
		return errors.New("the MQTT gateway of nats-server serves this node's devices; remove js_domain from the block mqtt")
	}
	if served := n.member.JetStreamAccounts(); account == "" && len(served) == 1 {
		account = served[0]
	}
	b := n.member.Broker(streamcheck.MachineName(account))
	if b == nil {
		return errors.New("name the account of the devices with --account; it must have JetStream")
	}
	return b.Import(plan, done)
}

// noteUnimportedDatabase runs before the loop. A start never imports, because a site on RAM disks would repeat old commands.
func (n *Node) noteUnimportedDatabase() {
	mosquitto := n.config.Mosquitto()
	if mosquitto == nil || mosquitto.Database == "" || n.member.Store().Last() > 0 {
		return
	}
	if _, err := os.Stat(mosquitto.Database); errors.Is(err, os.ErrNotExist) {
		return
	}
	command := "holdfast migrate --from-mosquitto " + shell.Path(n.config.MQTT.Include)
	file, overrides := n.config.Origin()
	if file != "" {
		command += " -c " + shell.Path(file)
	}
	if overrides.Store != "" {
		command += " --store " + shell.Path(overrides.Store)
	}
	n.logger.Warn("this store is new, and a start does not import Mosquitto's retained messages and sessions",
		"database", mosquitto.Database, "command", command)
}
