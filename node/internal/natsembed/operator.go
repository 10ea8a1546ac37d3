package natsembed

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/natsprivate"
	"holdfast/node/machine"
)

// In operator mode the accounts are JWTs, which the server verifies and applies. The node reads the result
// from the server, and needs no key: the server itself dials the links, and puts them into their accounts.

func (in *included) hasOperator() bool { return len(in.options.TrustedOperators) > 0 }

// checkOperator rejects settings that cannot work in operator mode.
func (in *included) checkOperator() error {
	opts := in.options
	switch {
	case !in.hasOperator() && len(opts.TrustedKeys) > 0:
		return errors.New("trusted_keys is not supported; name the operator's JWT under operator instead")
	case !in.hasOperator():
		return nil
	case opts.AccountResolver == nil || in.resolver == nil && opts.TrustedOperators[0].AccountServerURL == "":
		return errors.New("operator needs a resolver; `nsc generate config --nats-resolver` writes one")
	case directoryOf(opts.AccountResolver) != nil && opts.SystemAccount == "":
		return errors.New("this resolver needs a system account; set system_account, or name one in the operator's JWT")
	}
	if _, inMemory := opts.AccountResolver.(*server.MemAccResolver); inMemory && opts.SystemAccount != "" && natsprivate.Preloads(opts)[opts.SystemAccount] == "" {
		return fmt.Errorf("the system account %s is missing from resolver_preload", opts.SystemAccount)
	}
	return nil
}

// trialServer returns a server with these JWTs that is never started. Only a server applies JWTs.
func (in *included) trialServer(jwts map[string]string) (*server.Server, error) {
	return server.NewServer(&server.Options{
		TrustedOperators: in.options.TrustedOperators, AccountResolver: resolverOf(jwts), NoSystemAccount: true, NoLog: true, NoSigs: true,
	})
}

// checkPreloads finds preloaded JWTs that the operator has not signed, or that stand under another key.
func (in *included) checkPreloads() error {
	preloads := natsprivate.Preloads(in.options)
	if !in.hasOperator() || len(preloads) == 0 {
		return nil
	}
	srv, err := in.trialServer(preloads)
	if err != nil {
		return err
	}
	defer srv.Shutdown()
	if err := loadAccounts(srv, preloads); err != nil {
		return fmt.Errorf("%w; a JWT must be signed by the operator, and stand under the public key of its account", err)
	}
	return nil
}

// planOfKnownJWTs returns the plan for the start.
func (in *included) planOfKnownJWTs(ways *topology) (plan, error) {
	srv, err := in.trialServer(in.jwts)
	if err != nil {
		return plan{}, err
	}
	defer srv.Shutdown()
	_ = loadAccounts(srv, in.jwts) // the running server reports them
	return in.planOfJWTs(srv, ways), nil
}

// loadAccounts makes the server apply the JWTs of these accounts. By itself it waits for their first client.
// It returns the errors of the JWTs that the server does not accept.
func loadAccounts(srv *server.Server, jwts map[string]string) (err error) {
	for _, name := range slices.Sorted(maps.Keys(jwts)) {
		if _, failure := srv.LookupAccount(name); !errors.Is(failure, server.ErrAccountExpired) {
			err = errors.Join(err, ofAccount(name, failure))
		}
	}
	return err
}

// planOfJWTs returns the plan for the valid accounts that a server has loaded.
func (in *included) planOfJWTs(srv *server.Server, ways *topology) plan {
	now := *in
	now.accounts = nil
	var accounts []*server.Account
	for name, version := range accountVersions(srv) {
		if account := natsprivate.Loaded(srv, name); account != nil && version.JWT != "" && !version.Expired && name != in.systemAccount() {
			accounts, now.accounts = append(accounts, account), append(now.accounts, in.accountOfJWT(account))
		}
	}
	slices.SortFunc(now.accounts, func(a, b includedAccount) int { return strings.Compare(a.name, b.name) })
	return plan{&now, ways.with(accounts, in.systemAccount())}
}

// accountVersions returns the version of each account of a server.
func accountVersions(srv *server.Server) map[string]natsprivate.Version {
	versions := map[string]natsprivate.Version{}
	for name, account := range natsprivate.Accounts(srv).Range {
		versions[name.(string)] = natsprivate.VersionOf(account.(*server.Account))
	}
	return versions
}

func (in *included) accountOfJWT(account *server.Account) includedAccount {
	tiers := natsprivate.JetStreamLimits(account)
	a := includedAccount{name: account.Name, title: natsprivate.NameTag(account), limits: unlimited}
	if limits, plain := tiers[""]; plain {
		a.limits, a.jetstream = limits, true
	} else {
		a.tiers = machine.TiersOf(tiers)
		a.jetstream = a.tiers != machine.Tiers{}
	}
	_, services := natsprivate.Imports(account)
	for _, one := range services {
		if !isServersOwn(one, in.systemAccount()) {
			a.services = append(a.services, one.Local)
		}
	}
	slices.Sort(a.services)
	return a
}

// isServersOwn reports whether the server or the node has added a service import.
func isServersOwn(one natsprivate.Import, system string) bool {
	return (one.Exporter == system || one.Exporter == server.DEFAULT_SYSTEM_ACCOUNT) && (one.Local == allRequests || strings.HasPrefix(one.Local, "$SYS.REQ."))
}
