package node

import (
	"cmp"
	"context"
	"errors"

	"holdfast/mesh"
	"holdfast/node/internal/admin"
	"holdfast/wal"
)

// operator implements admin.Operator by running each command on the loop.
type operator struct{ node *Node }

func (o operator) PlanFound(without []string) (risk mesh.Risk, err error) {
	ended := o.node.call(func() { risk, err = o.node.member.PlanFound(without) })
	return risk, cmp.Or(ended, err)
}

func (o operator) Found(without []string) (err error) {
	ended := o.node.call(func() { err = o.node.member.Found(without) })
	return cmp.Or(ended, err)
}

func (o operator) PlanDiscard(store string) (risk mesh.Risk, err error) {
	ended := o.node.call(func() { risk, err = o.node.member.PlanDiscard(store) })
	return risk, cmp.Or(ended, err)
}

// Discard removes quarantined files outside the loop, because that can take long.
func (o operator) Discard(store string) (err error) {
	n := o.node
	var files []wal.Quarantined
	ended := n.call(func() { files, err = n.member.Discard(store) })
	if err = cmp.Or(ended, err); err != nil || len(files) == 0 {
		return err
	}
	return errors.Join(n.member.Remove(files), n.call(n.member.Removed))
}

// report implements admin.ReportFunc by running Member.Report on the loop.
func (n *Node) report(ctx context.Context, kind string, payload []byte) ([]byte, error) {
	type result struct {
		body []byte
		err  error
	}
	results := make(chan result, 1)
	n.mail.call(func() {
		if !n.member.Report(kind, payload, func(body []byte) { results <- result{body: body} }) {
			results <- result{err: admin.ErrBusy}
		}
	})
	select {
	case r := <-results:
		return r.body, r.err
	case <-n.done:
		return nil, errEnded
	case <-ctx.Done():
		return nil, admin.ErrBusy
	}
}
