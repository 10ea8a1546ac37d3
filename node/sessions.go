package node

import (
	"context"
	"errors"
	"fmt"
	"io"

	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/serving/streamcheck"
	"holdfast/node/internal/status/collect/streamstats"
	"holdfast/node/internal/status/monitorclient"
)

// PrintSessions asks a node for the MQTT sessions of an account, or with the account "" of all, and prints them. With
// a client ID, it prints that session in detail.
func PrintSessions(w io.Writer, monitor, account, clientID string, asJSON bool) error {
	return monitorclient.PrintSessions(w, monitor, account, clientID, asJSON)
}

// RequestDeleteSession deletes an MQTT session, if confirm accepts the effect. The account may be "" if only one has
// that client ID.
func RequestDeleteSession(w io.Writer, monitor, account, clientID string, confirm func(risk string) bool) error {
	return monitorclient.RequestDeleteSession(w, monitor, account, clientID, confirm)
}

// sessionPages implements monitor.Sessions.
type sessionPages struct {
	streamstats.Sessions
	node *Node
}

func (n *Node) sessionPages() sessionPages { return sessionPages{n.observer.Sessions(), n} }

func (p sessionPages) Delete(ctx context.Context, account, clientID string) error {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	outcome := make(chan error, 1)
	done := func(err error) { outcome <- err }
	blocked := p.node.callWithin(ctx, func() {
		if err := p.node.member.DeleteMQTTSession(streamcheck.MachineName(account), clientID, done); err != nil {
			done(err)
		}
	})
	select {
	case err := <-outcome:
		if !errors.Is(err, broker.ErrUnconfirmed) {
			return err
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("the session may or may not be deleted; see `holdfast sessions`: %w", errors.Join(broker.ErrUnconfirmed, blocked))
}
