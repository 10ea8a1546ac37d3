// Package site reads and writes the directory that `holdfast init` makes on a workstation. It opens no connection.
//
// The directory has a subdirectory for each member. With its links followed, that subdirectory is exactly the member's
// /etc/holdfast. Paths in the files are relative, so the same bytes are valid in both places. Plain init writes only
// these subdirectories, with a copy of everything in each. With --secure, all that the members share stands once:
//
//	site.toml          members, users and definitions
//	nats.conf          accounts, and other settings of the NATS server
//	cluster.secret
//	ca.pem             the authority's certificate, which clients trust
//	hub.toml           with --hub: the invitation of this site, which site.toml includes
//	n1/                a member
//	  holdfast.toml    its name, store and ports; it includes site.toml
//	  nats.pem         its certificate for clients
//	  nats.key
//	  site.toml, nats.conf, cluster.secret, ca.pem: relative links to the files above
//	authority/ca.key   never sent to a machine
//	clients/           never sent to a machine: NAME.password and NAME.json, a context of the nats command
//	invitations/       never sent to a machine: NAME.toml for each site that this hub has invited
//
// The member list in site.toml decides. [Site.Plan] finds what it needs, and [Perform] writes that. Each file is
// replaced in one step, so after an interruption the next plan has the rest. Nothing is ever deleted: the directory of
// a former member stays, and is ignored.
package site
