package natsembed

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/embedding/internal/permit"
	"holdfast/node/serving/definition"
	"holdfast/node/serving/rights"
)

// addUsers adds the [[user]] tables to the users of the options.
func (in *included) addUsers(cfg *config.Config, complain complainer) {
	if len(cfg.Users) == 0 {
		return
	}
	opts := in.options
	switch {
	case in.hasOperator():
		complain("user[0]", "[[user]] does not work in operator mode, where JWTs define the users; remove the tables, or the operator in %s", cfg.NATS.Include)
		return
	case opts.Username != "" || opts.Authorization != "":
		complain("user[0]", "[[user]] would lock out the single user or the token in the authorization block of %s; "+
			"make that a [[user]] too, or move it into a list: users = [{user: NAME, password: PASSWORD}]", cfg.NATS.Include)
		return
	}
	accounts := in.accountsOfUsers(cfg, complain)
	peers := in.peersOfUsers(cfg, accounts)
	in.userNames, in.keyNames = map[string]string{}, map[string]string{}
	var logins []*server.User
	var keys []*server.NkeyUser
	for i, name := range accounts {
		u, path := &cfg.Users[i], userKey(i)
		if name == "" {
			continue
		}
		permissions, err := peers[name].Permissions(u)
		if err != nil {
			complain(path, "user %s: %v", u.Name, err)
			continue
		}
		in.restrict(name, u, peers[name].Rights(u, permissions))
		names := u.Logins()
		namesake := slices.IndexFunc(opts.Users, func(other *server.User) bool { return slices.Contains(names, other.Username) })
		sameKey := func(other *server.NkeyUser) bool { return other.Nkey == u.NKey }
		switch {
		case namesake >= 0:
			complain(path+".name", "%s has a user %s too; remove or rename one", cfg.NATS.Include, opts.Users[namesake].Username)
		case slices.ContainsFunc(opts.Nkeys, sameKey):
			complain(path+".nkey", "%s has a user with the nkey of user %s too; remove one", cfg.NATS.Include, u.Name)
		case u.NKey != "":
			keys = append(keys, &server.NkeyUser{Nkey: u.NKey, Permissions: permissions, Account: in.declared(name)})
			in.keyNames[u.NKey] = u.Name
		default:
			for _, login := range names {
				hash := cmp.Or(u.PreviousPasswordHash, u.PasswordHash)
				logins = append(logins, &server.User{Username: login, Password: hash, Permissions: permissions, Account: in.declared(name)})
				in.userNames[login] = u.Name
			}
			logins[len(logins)-1].Password = u.PasswordHash
		}
		derived, _ := json.Marshal([]any{u, permissions}) // the permissions also depend on the definitions
		in.files = in.files.with(name, string(derived))
	}
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		in.files = in.files.with(peers[name].ProtectedNames()...)
	}
	opts.Users, opts.Nkeys = append(opts.Users, logins...), append(opts.Nkeys, keys...)
	in.logins = in.logins.withUsers(cfg.Users)
}

func userKey(index int) string { return fmt.Sprintf("user[%d]", index) }

// accountsOfUsers returns the account of each user, or "" after a complaint.
func (in *included) accountsOfUsers(cfg *config.Config, complain complainer) []string {
	accounts := make([]string, len(cfg.Users))
	for i, u := range cfg.Users {
		var err error
		accounts[i], err = in.userAccount(u.Account)
		if err != nil {
			complain(userKey(i)+".account", "user %s: %v", u.Name, err)
		}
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
			peers[name] = &permit.Account{}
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
