package natsprivate

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// reconfigure reloads a running server with its present state and one change. A reload is the only public
// way to make a server dial something new, so it serves the versions that are not Verified. No other reload
// may run meanwhile.
//
// As in every reload, the server authenticates its clients again. Without an operator, it also rebuilds the
// service imports and exports of its accounts from the options.
func reconfigure(s *server.Server, change func(*server.Options)) error {
	before := CurrentOptions(s)
	next := *before
	next.LeafNode.Remotes, next.Routes = remotesOf(s), slices.Clone(before.Routes)
	if next.Port == 0 { // the server has yet to pick a free one
		next.Port = server.RANDOM_PORT
	}
	if len(next.TrustedOperators) > 0 {
		next.TrustedKeys = nil // the server derives them
	} else if len(next.TrustedKeys) == 0 {
		next.Accounts = presentAccounts(s, before.Accounts)
	}
	*field[map[string]string](&next, "resolverPreloads") = nil // they would displace the JWTs that were pushed
	change(&next)
	defer keepStapling(s)()
	if err := s.ReloadOptions(&next); err != nil {
		return err
	}
	// The server reports the remotes of its options, and these are to be only the operator's.
	EditOptions(s, func(opts *server.Options) { opts.LeafNode.Remotes = before.LeafNode.Remotes })
	return nil
}

// presentAccounts returns accounts for the options with which a reload keeps all accounts of the server, their
// mappings and their stream imports. The server has taken the mappings out of the accounts in its options.
func presentAccounts(s *server.Server, configured []*server.Account) (accounts []*server.Account) {
	byName := map[string]*server.Account{}
	for _, a := range configured {
		byName[a.Name] = a
	}
	for _, value := range Accounts(s).Range {
		present := value.(*server.Account)
		a := byName[present.Name]
		if a == nil {
			if present.Name == server.DEFAULT_GLOBAL_ACCOUNT || present.Name == server.DEFAULT_SYSTEM_ACCOUNT {
				continue // a reload leaves these alone
			}
			a = server.NewAccount(present.Name)
			CopyStreamImports(s, a, present)
		}
		copyMappings(a, present)
		accounts = append(accounts, a)
	}
	return accounts
}

// keepStapling hides the monitors that renew OCSP staples from a reload. The server would stop them, and it
// starts new ones only for certificates that were just read from their files.
func keepStapling(s *server.Server) (restore func()) {
	defer lock(s)()
	monitors := field[[]*server.OCSPMonitor](s, "ocsps")
	running := *monitors
	*monitors = nil
	return func() {
		defer lock(s)()
		*monitors = append(*monitors, running...)
	}
}

// remotesOf returns copies of the leaf node remotes that a server dials.
func remotesOf(s *server.Server) (remotes []*server.RemoteLeafOpts) {
	defer readLock(s)()
	for remote := range open(s, "leafRemoteCfgs").Seq2() {
		options, unlock := lockRemote(remote)
		remotes = append(remotes, new(*options))
		unlock()
	}
	return remotes
}
