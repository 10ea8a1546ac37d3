package node

import (
	"context"

	"holdfast/node/internal/stanz"
	"holdfast/node/member"
)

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
