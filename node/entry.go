package node

import "slices"

// followLeader tells the links which member leads, as of the last status. The loop calls it.
func (n *Node) followLeader() {
	status := n.board.Status()
	if status == nil {
		return
	}
	n.links.FollowLeader(n.config.Name, status.Leader, func(name string) bool {
		return slices.ContainsFunc(status.Members, func(m MemberStatus) bool { return m.Name == name && m.Connected })
	})
}
