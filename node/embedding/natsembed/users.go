package natsembed

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/embedding/internal/permit"
	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/definition"
	"holdfast/node/serving/rights"
)

// addUsers adds the [[user]] tables to the users of the options.
func (in *included) addUsers(cfg *config.Config, complain complainer) {
	accounts := in.accountsOfUsers(cfg, complain)
	if len(accounts) == 0 {
		return
	}
	peers := in.peersOfUsers(cfg, accounts)
	hasher := sha256.New()
	derived := bufio.NewWriter(hasher)
	in.addLogins(cfg, accounts, complain, func(u *config.User, account string) (*server.Permissions, error) {
		permissions, err := peers[account].Permissions(u)
		if err == nil {
			in.restrict(account, u, peers[account].Rights(u, permissions))
			writeUser(derived, account, u, permissions)
		}
		return permissions, err
	})
	_ = derived.Flush() // a hash takes all bytes
	in.files = in.files.with(string(hasher.Sum(nil)))
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		in.files = in.files.with(peers[name].ProtectedNames()...)
	}
	in.logins = in.logins.withUsers(cfg.Users)
}

// writeUser writes the permissions too, because they also depend on the definitions. They may be nil.
func writeUser(w *bufio.Writer, account string, u *config.User, permissions *server.Permissions) {
	_ = json.NewEncoder(w).Encode([]any{account, u}) // of strings and numbers
	if p := permissions; p != nil {
		for _, subjects := range [][]string{p.Publish.Allow, p.Publish.Deny, p.Subscribe.Allow, p.Subscribe.Deny} {
			for _, subject := range subjects {
				_, _ = w.WriteString(subject)
				_ = w.WriteByte(' ')
			}
			_ = w.WriteByte('\n')
		}
	}
}

// addUsersWithoutRights is addUsers for options that no server gets. A restricted user may do nothing in them.
func (in *included) addUsersWithoutRights(cfg *config.Config, complain complainer) {
	everything := []string{">"}
	in.addLogins(cfg, in.accountsOfUsers(cfg, complain), complain, func(u *config.User, _ string) (*server.Permissions, error) {
		if u.Admin {
			return nil, nil
		}
		return &server.Permissions{Publish: &server.SubjectPermission{Deny: everything}, Subscribe: &server.SubjectPermission{Deny: everything}}, nil
	})
}

// forgetUsers frees the RAM of the users, which a reload replaces without comparing them.
func (in *included) forgetUsers() {
	in.options.Users, in.options.Nkeys, in.userNames, in.keyNames = nil, nil, nil, nil
}

// addLogins adds each user that has an account to the options.
func (in *included) addLogins(cfg *config.Config, accounts []string, complain complainer, derive func(*config.User, string) (*server.Permissions, error)) {
	opts := in.options
	isIncluded, isIncludedKey := map[string]bool{}, map[string]bool{}
	for _, u := range opts.Users {
		isIncluded[u.Username] = true
	}
	for _, u := range opts.Nkeys {
		isIncludedKey[u.Nkey] = true
	}
	in.userNames, in.keyNames = map[string]string{}, map[string]string{}
	for i, name := range accounts {
		u := &cfg.Users[i]
		if name == "" {
			continue
		}
		permissions, err := derive(u, name)
		names := u.Logins()
		namesake := slices.IndexFunc(names, func(login string) bool { return isIncluded[login] })
		switch {
		case err != nil:
			complain(userKey(i), "user %s: %v", u.Name, err)
		case namesake >= 0:
			complain(userKey(i)+".name", "%s has a user %s too; remove or rename one", cfg.NATS.Include, names[namesake])
		case isIncludedKey[u.NKey]:
			complain(userKey(i)+".nkey", "%s has a user with the nkey of user %s too; remove one", cfg.NATS.Include, u.Name)
		case u.NKey != "":
			opts.Nkeys = append(opts.Nkeys, &server.NkeyUser{Nkey: u.NKey, Permissions: permissions, Account: in.declared(name)})
			in.keyNames[u.NKey] = u.Name
		default:
			for _, login := range names {
				password := cmp.Or(u.PreviousPasswordHash, u.PasswordHash)
				opts.Users = append(opts.Users, &server.User{Username: login, Password: password, Permissions: permissions, Account: in.declared(name)})
				in.userNames[login] = u.Name
			}
			opts.Users[len(opts.Users)-1].Password = u.PasswordHash
		}
	}
}

func userKey(index int) string { return fmt.Sprintf("user[%d]", index) }

// accountsOfUsers returns the account of each user, or "" after a complaint. It returns nil if there can be no such users.
func (in *included) accountsOfUsers(cfg *config.Config, complain complainer) []string {
	switch {
	case len(cfg.Users) == 0:
		return nil
	case in.hasOperator():
		complain("user[0]", "[[user]] does not work in operator mode, where JWTs define the users; remove the tables, or the operator in %s", cfg.NATS.Include)
		return nil
	case in.options.Username != "" || in.options.Authorization != "":
		complain("user[0]", "[[user]] would lock out the single user or the token in the authorization block of %s; "+
			"make that a [[user]] too, or move it into a list: users = [{user: NAME, password: PASSWORD}]", cfg.NATS.Include)
		return nil
	}
	found := map[string]string{} // by the name in a user's table
	accounts := make([]string, len(cfg.Users))
	for i, u := range cfg.Users {
		if found[u.Account] == "" {
			var err error
			if found[u.Account], err = in.userAccount(u.Account); err != nil {
				complain(userKey(i)+".account", "user %s: %v", u.Name, err)
			}
		}
		accounts[i] = found[u.Account]
	}
	return accounts
}

// userAccount finds the account that a user names. Without a name it is the only one with JetStream.
func (in *included) userAccount(name string) (string, error) {
	var names, ordinary []string
	for _, a := range in.accounts {
		names = append(names, a.name)
		if a.name != in.systemAccount() {
			ordinary = append(ordinary, a.name)
		}
	}
	served := in.served()
	switch {
	case slices.Contains(names, name):
		return name, nil
	case name != "" && len(names) == 0:
		return "", fmt.Errorf("account = %q: this node has no accounts; remove the key, or add the account to nats.include", name)
	case name != "":
		return "", fmt.Errorf("account = %q: must be an account of nats.include (%s)", name, strings.Join(names, ", "))
	case len(ordinary) == 0 && in.options.SystemAccount != "" && !in.hasAuthorization:
		// The server would admit clients without a login to the user's account.
		return "", errors.New("nats.include has only the system account, so clients need no password; add an empty block to it: authorization {}")
	case len(ordinary) == 0:
		return server.DEFAULT_GLOBAL_ACCOUNT, nil
	case len(served) == 1:
		return served[0].name, nil
	}
	return "", fmt.Errorf("the account is missing; add one of %s, as in account = %q", strings.Join(names, ", "), ordinary[0])
}

// peersOfUsers collects the users and the declared consumers of each account that has users.
func (in *included) peersOfUsers(cfg *config.Config, accounts []string) map[string]*permit.Account {
	peers := map[string]*permit.Account{}
	for i, name := range accounts {
		if peers[name] == nil {
			peers[name] = &permit.Account{IsChecked: in.servesConsumersAlone(cfg, name)}
		}
		peers[name].Add(&cfg.Users[i])
	}
	ignore := func(string, string, ...any) {} // checkDefinitions reports these mistakes
	in.resolveDefinitions(cfg.Definitions(), ignore, func(d definition.Written, a includedAccount) {
		var consumer server.ConsumerConfig
		if d.Consumer != "" && peers[a.name] != nil && json.Unmarshal([]byte(d.Config), &consumer) == nil {
			peers[a.name].Declare(rights.Consumer{Stream: d.Stream, Name: d.Consumer}, consumer.DeliverSubject)
		}
	})
	return peers
}

// servesConsumersAlone reports whether an account's requests for consumers reach only this cluster's front end, which knows
// their senders. A leaf link passes them only with default_js_domain.
func (in *included) servesConsumersAlone(cfg *config.Config, account string) bool {
	served := in.served()
	at := slices.IndexFunc(served, func(a includedAccount) bool { return a.name == account })
	_, hasDefaultDomain := in.options.JsAccDefaultDomain[account]
	hasOtherServers := in.options.Gateway.Name != "" || hasOwnCluster(in.options, cfg)
	if at < 0 || hasDefaultDomain || hasOtherServers {
		return false
	}
	diverted := slices.Clone(served[at].services)
	if declared := in.declared(account); declared != nil {
		for source := range natsprivate.Mappings(declared) {
			diverted = append(diverted, source)
		}
	}
	return !slices.ContainsFunc(diverted, collidesWith(permit.ConsumerRequests))
}
