package natsembed

import "holdfast/node/embedding/internal/permit"

// completeDenials makes the denials of nats.include deny what their author has in mind. It must precede addUsers and
// addSiteLinks, whose permissions are complete. The users of JWTs and callouts get theirs at the login.
func (in *included) completeDenials() {
	for _, u := range in.options.Users {
		u.Permissions = permit.Complete(u.Permissions)
	}
	for _, u := range in.options.Nkeys {
		u.Permissions = permit.Complete(u.Permissions)
	}
	for _, remote := range in.options.LeafNode.Remotes {
		remote.DenyImports = permit.WithTopics(remote.DenyImports)
		remote.DenyExports = permit.WithTopics(remote.DenyExports)
	}
}
