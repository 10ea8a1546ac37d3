package natsembed

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/bus"
	"holdfast/node/jetstream"
)

// configureAccounts makes room for the links in each account's connection limits, and adds the
// mappings and imports that the NATS server would add if its own JetStream were on.
func (ls *Links) configureAccounts(srv *server.Server) error {
	for index, a := range ls.attached {
		account, err := srv.LookupAccount(a.name)
		if err != nil {
			return fmt.Errorf("account %s: %w", a.name, err)
		}
		for _, remote := range ls.list[index].Remotes() {
			if remote.LocalAccount != a.name {
				continue // an intake has no limits
			}
			if err := bus.MakeRoom(account, ls.members); err != nil {
				return fmt.Errorf("account %s: %w", a.name, err)
			}
		}
		if err := mapDomain(account, ls.included.domain); err != nil {
			return fmt.Errorf("account %s: domain %s: %w", a.name, ls.included.domain, err)
		}
		if a.system {
			if err := ls.refuseOtherAccounts(srv, account); err != nil {
				return err
			}
			for _, mapping := range jetstream.ReportMappings {
				if err := account.AddMapping(mapping[0], mapping[1]); err != nil {
					return fmt.Errorf("account %s: map %s: %w", a.name, mapping[0], err)
				}
			}
		}
	}
	return nil
}

// refuseOtherAccounts routes the API requests of accounts without JetStream to the system
// account, where the node answers them with an error.
func (ls *Links) refuseOtherAccounts(srv *server.Server, system *server.Account) error {
	const everything = jetstream.RefusedPrefix + ">"
	if err := system.AddServiceExport(everything, nil); err != nil {
		return fmt.Errorf("account %s: export %s: %w", system.Name, everything, err)
	}
	for _, name := range ls.included.refused() {
		account, err := srv.LookupAccount(name)
		if err != nil {
			return fmt.Errorf("account %s: %w", name, err)
		}
		if err := account.AddServiceImport(system, "$JS.API.>", everything); err != nil {
			return fmt.Errorf("account %s: import %s: %w", name, everything, err)
		}
		if err := mapDomain(account, ls.included.domain); err != nil {
			return fmt.Errorf("account %s: domain %s: %w", name, ls.included.domain, err)
		}
	}
	return nil
}

// domainMappings are the subjects below $JS.<domain>.API, and the subjects that they stand for.
var domainMappings = []struct{ name, subject string }{
	{"INFO", "$JS.API.INFO"}, {"STREAM.>", "$JS.API.STREAM.>"}, {"CONSUMER.>", "$JS.API.CONSUMER.>"}, {"DIRECT.>", "$JS.API.DIRECT.>"},
	{"META.>", "$JS.API.META.>"}, {"SERVER.>", "$JS.API.SERVER.>"}, {"ACCOUNT.>", "$JS.API.ACCOUNT.>"}, {"$KV.>", "$KV.>"}, {"$OBJ.>", "$OBJ.>"},
}

// domainAliases returns the source of each of domainMappings, or nil if there is no domain.
func domainAliases(domain string) (aliases []string) {
	if domain == "" {
		return nil
	}
	for _, under := range domainMappings {
		aliases = append(aliases, "$JS."+domain+".API."+under.name)
	}
	return aliases
}

// mapDomain lets the clients of an account also reach the API under the JetStream domain.
func mapDomain(account *server.Account, domain string) error {
	for index, alias := range domainAliases(domain) {
		if err := account.AddMapping(alias, domainMappings[index].subject); err != nil {
			return err
		}
	}
	return nil
}
