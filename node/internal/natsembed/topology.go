package natsembed

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/conf"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/bus"
)

// topology holds the ways by which messages reach an account, other than from its own clients. It
// decides how each link makes its local subscriptions.
type topology struct {
	routes, uplinks, gateways, leafPort bool

	cluster, domain string
	// secret makes the queue groups of a server without routes hard to guess. Other servers have none:
	// their groups must agree, and the cluster secret differs between members during a rotation.
	secret []byte

	imports map[string][]streamImport // by importing account
	// targets are the subjects to which mappings and service imports pass messages, by the account
	// of those subjects.
	targets map[string][]string
}

// streamImport is an account's import of the subject from of the account exporter, under the name to.
type streamImport struct{ exporter, from, to string }

// readTopology must run before the links and their accounts are added to the options.
func readTopology(in *included, path, cluster string, routes bool) (*topology, error) {
	opts := in.options
	t := &topology{
		routes: routes, uplinks: len(opts.LeafNode.Remotes) > 0, gateways: opts.Gateway.Name != "", leafPort: opts.LeafNode.Port != 0,
		cluster: cluster, domain: in.domain, imports: map[string][]streamImport{}, targets: map[string][]string{},
	}
	if !routes {
		t.secret = []byte(rand.Text()) // nobody else needs to know the groups
	}
	if len(opts.Accounts) == 0 {
		return t, nil
	}
	if err := t.readAccounts(path); err != nil {
		return nil, fmt.Errorf("read the imports in nats.include %s: %w", path, err)
	}
	return t, nil
}

// readAccounts finds the imports and mappings. Only a server reports them, so it builds one that
// has nothing but the file's accounts and is never started.
func (t *topology) readAccounts(path string) error {
	file, err := server.ProcessConfigFile(path)
	if err != nil {
		return err
	}
	srv, err := server.NewServer(&server.Options{Accounts: file.Accounts, NoSystemAccount: true, NoLog: true, NoSigs: true})
	if err != nil {
		return err
	}
	defer srv.Shutdown()
	parsed, err := conf.ParseFile(path)
	if err != nil {
		return err
	}
	for _, account := range file.Accounts {
		report, err := srv.Accountz(&server.AccountzOptions{Account: account.Name})
		if err != nil {
			return err
		}
		for _, one := range report.Account.Imports {
			if one.IsStream() {
				found := streamImport{one.Account, string(one.Subject), string(one.LocalSubject)}
				found.to = cmp.Or(writtenTransform(parsed, account.Name, found), found.to)
				t.imports[account.Name] = append(t.imports[account.Name], found)
			} else {
				t.targets[one.Account] = append(t.targets[one.Account], coveringSubject(string(one.Subject)))
			}
		}
		for _, destinations := range report.Account.Mappings {
			for _, to := range destinations {
				t.targets[account.Name] = append(t.targets[account.Name], coveringSubject(to.Subject))
			}
		}
		// All members must form the same intakes, even if their files differ in order.
		slices.SortFunc(t.imports[account.Name], func(a, b streamImport) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	}
	return nil
}

// writtenTransform returns the "to" of an account's import as the file has it, if it refers to
// wildcards by number. The server reports it without those numbers.
func writtenTransform(file map[string]any, account string, one streamImport) string {
	accounts, _ := setting(file, "accounts").(map[string]any)
	imports, _ := setting(accounts[account], "imports").([]any)
	for _, block := range imports {
		stream := setting(block, "stream")
		to, _ := setting(block, "to").(string)
		if setting(stream, "account") == one.exporter && setting(stream, "subject") == one.from && wildcardNumber.MatchString(to) {
			return to
		}
	}
	return ""
}

// wildcardNumber matches a reference to a wildcard: $1 or {{wildcard(1)}}.
var wildcardNumber = regexp.MustCompile(`(?i)(^|\.)\$\d+($|\.)|\{\{\s*wildcard`)

// setting returns a value of a block in the server's configuration, whose keys have no case.
func setting(block any, key string) any {
	settings, _ := block.(map[string]any)
	for name, value := range settings {
		if strings.EqualFold(name, key) {
			return value
		}
	}
	return nil
}

// coveringSubject returns a subject with wildcards that matches every result of a transform's
// destination. A function such as {{split(1,-)}} can yield any number of tokens.
func coveringSubject(destination string) string {
	tokens := strings.Split(destination, ".")
	for i, token := range tokens {
		if strings.Contains(token, "{{") {
			return strings.Join(append(tokens[:i], ">"), ".")
		}
		if len(token) > 1 && token[0] == '$' && strings.Trim(token[1:], "0123456789") == "" {
			tokens[i] = "*"
		}
	}
	return strings.Join(tokens, ".")
}

// local returns the settings for an account's local subscriptions. It adds the accounts of its
// intakes to opts.
func (t *topology) local(account string, opts *server.Options) (*bus.Local, error) {
	mac := hmac.New(sha256.New, t.secret)
	fmt.Fprintf(mac, "queue group %q %q", t.cluster, account)
	local := &bus.Local{
		Group:  fmt.Sprintf("%s%x", bus.GroupPrefix, mac.Sum(nil)[:8]),
		Routes: t.routes, Outside: t.uplinks || t.gateways, LeafPort: t.leafPort,
	}
	if t.routes && t.uplinks {
		local.Aliases, local.Central = domainAliases(t.domain), t.central(account)
	}
	for index, imports := range t.intakes(account) {
		intake, err := intakeAccount(fmt.Sprintf("HOLDFAST-INTAKE-%d-%s", index, account), imports)
		if err != nil {
			return nil, fmt.Errorf("account %s: %w", account, err)
		}
		opts.Accounts = append(opts.Accounts, intake)
		local.Intakes = append(local.Intakes, bus.Intake{Account: intake.Name, Imported: index > 0})
	}
	return local, nil
}

// central returns the subjects of an account that a mapping or a service import can reach. A hub
// sends such a message to every member with an uplink, so only one member may subscribe.
func (t *topology) central(account string) []string {
	subjects := slices.Clone(t.targets[account])
	for _, one := range t.imports[account] {
		if slices.ContainsFunc(t.targets[one.exporter], collidesWith(one.from)) {
			subjects = append(subjects, coveringSubject(one.to))
		}
	}
	return subjects
}

// intakes divides the messages of an account among accounts without clients, and returns the
// imports of each. It returns nil if the link can subscribe in the account itself.
//
// A subscription also receives what its account imports, and nothing marks those messages. The
// server also gives a leaf connection one copy of a message, however many imports match. But imports
// are not transitive. So the first intake imports the account itself, and gets only the account's
// own messages. The others share the account's imports, so that no two in one intake overlap.
func (t *topology) intakes(account string) [][]streamImport {
	intakes, commands := [][]streamImport{{{account, ">", ">"}}}, false
	for _, one := range t.imports[account] {
		commands = commands || slices.ContainsFunc(bus.Commands, collidesWith(coveringSubject(one.to)))
		overlaps := func(other streamImport) bool {
			return other.exporter == one.exporter && server.SubjectsCollide(other.from, one.from)
		}
		free := 1 + slices.IndexFunc(intakes[1:], func(imports []streamImport) bool { return !slices.ContainsFunc(imports, overlaps) })
		if free == 0 {
			free, intakes = len(intakes), append(intakes, nil)
		}
		intakes[free] = append(intakes[free], one)
		commands = commands || one.exporter == account // the import overlaps the account's own messages
	}
	if !commands && len(intakes) <= 2 {
		return nil
	}
	return intakes
}

func collidesWith(subject string) func(string) bool {
	return func(other string) bool { return server.SubjectsCollide(subject, other) }
}

// intakeAccount returns an account with the given imports. The server finds each exporter by its
// name when it starts, so a stand-in grants the import, and the operator's exports stay as they are.
func intakeAccount(name string, imports []streamImport) (*server.Account, error) {
	account := server.NewAccount(name)
	for _, one := range imports {
		exporter := server.NewAccount(one.exporter)
		if err := exporter.AddStreamExport(">", nil); err != nil {
			return nil, err
		}
		if err := account.AddMappedStreamImport(exporter, one.from, one.to); err != nil {
			return nil, fmt.Errorf("import %s from account %s: %w", one.from, one.exporter, err)
		}
	}
	return account, nil
}
