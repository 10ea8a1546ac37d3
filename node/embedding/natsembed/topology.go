package natsembed

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"

	"holdfast/node/nats/bus"
	"holdfast/node/nats/natsprivate"
)

// topology holds the ways by which messages reach an account, other than from its own clients. It
// decides how each link makes its local subscriptions.
type topology struct {
	routes, uplinks, gateways, leafPort bool
	operator, mqtt                      bool
	// scopedReplies is true if the subjects of acks and flow control name the domain.
	scopedReplies bool
	// mayScopeReplies is true if they should do so, and no setting decides it; see ackscope.go.
	mayScopeReplies bool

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

// newTopology returns a topology without imports and mappings.
func newTopology(in *included, cluster string, routes bool) *topology {
	opts := in.options
	t := &topology{
		routes: routes, uplinks: len(opts.LeafNode.Remotes) > 0, gateways: opts.Gateway.Name != "", leafPort: opts.LeafNode.Port != 0,
		cluster: cluster, domain: in.domain, operator: in.hasOperator(), mqtt: opts.MQTT.Port != 0,
	}
	// Without the domain, an ack that crosses a gateway would reach every consumer of that name.
	scoped, isSet := opts.FeatureFlags[server.FeatureFlagJsAckFormatV2]
	t.scopedReplies = scoped || !isSet && t.hasDomainAndGateways()
	t.mayScopeReplies = !isSet && !t.scopedReplies && t.domain != "" && (t.uplinks || t.leafPort)
	if !routes {
		t.secret = []byte(rand.Text()) // nobody else needs to know the groups
	}
	return t
}

func (t *topology) hasDomainAndGateways() bool { return t.gateways && t.domain != "" }

// planOfFile returns the plan for the accounts of the file. It comes before a server gets the options.
func (in *included) planOfFile(ways *topology) plan {
	return plan{in, ways.with(in.options.Accounts, "")}
}

// with returns the topology with the imports and mappings of these accounts. It leaves out those that the
// server and the node add, for which it needs the name of the system account.
func (t topology) with(accounts []*server.Account, system string) *topology {
	t.imports, t.targets = map[string][]streamImport{}, map[string][]string{}
	for _, account := range accounts {
		streams, services := natsprivate.Imports(account)
		for _, one := range streams {
			if !one.Invalid {
				t.imports[account.Name] = append(t.imports[account.Name], streamImport{one.Exporter, one.Subject, one.Local})
			}
		}
		for _, one := range services {
			if !isServersOwn(one, system) {
				t.targets[one.Exporter] = append(t.targets[one.Exporter], coveringSubject(one.Subject))
			}
		}
		for source, destinations := range natsprivate.Mappings(account) {
			for _, to := range destinations {
				if !slices.Contains(domainAliases(t.domain), source) {
					t.targets[account.Name] = append(t.targets[account.Name], coveringSubject(to))
				}
			}
		}
		// All members must form the same intakes, even if their files differ in order.
		slices.SortFunc(t.imports[account.Name], func(a, b streamImport) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	}
	return &t
}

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

// layout is how the link of an account makes its local subscriptions.
type layout struct {
	local   *bus.Local
	imports []streamImport   // of the account
	intakes [][]streamImport // of each of local.Intakes
}

// group returns bus.Local.Group for an account.
func (t *topology) group(account string) string {
	mac := hmac.New(sha256.New, t.secret)
	fmt.Fprintf(mac, "queue group %q %q", t.cluster, account)
	return fmt.Sprintf("%s%x", bus.GroupPrefix, mac.Sum(nil)[:8])
}

func (t *topology) layout(account string) layout {
	y := layout{imports: t.imports[account], intakes: t.intakes(account), local: &bus.Local{
		Group:  t.group(account),
		Routes: t.routes, Outside: t.uplinks || t.gateways, LeafPort: t.leafPort,
	}}
	if t.uplinks || t.leafPort {
		y.local.Aliases = domainAliases(t.domain)
	}
	if t.routes && t.uplinks {
		y.local.Central = t.central(account)
		// An MQTT acknowledgement needs a device's message and its copy at one member. With LeafPort the entry gets all subjects.
		y.local.LeafPort = t.leafPort || (t.mqtt && len(y.local.Central) > 0)
	}
	if t.hasDomainAndGateways() {
		y.local.Aliases, y.local.Gateways, y.local.Private = domainAliases(t.domain), true, t.ownSubjects()
	}
	for index, imports := range y.intakes {
		// The name covers the imports, so that an intake never changes while it is in use.
		sum := sha256.Sum256(fmt.Appendf(nil, "%q", imports))
		name := fmt.Sprintf("HOLDFAST-INTAKE-%d-%s-%x", index, account, sum[:4])
		if t.operator {
			name = accountKey(name)
		}
		y.local.Intakes = append(y.local.Intakes, bus.Intake{Account: name, Imported: index > 0})
	}
	return y
}

// ownSubjects returns the subjects that name no domain, and that each JetStream therefore takes only from its
// own cluster. The server keeps the first three from leaf nodes of another domain, but not from gateways.
func (t *topology) ownSubjects() []string {
	subjects := []string{allRequests, "$KV.>", "$OBJ.>"}
	if t.scopedReplies { // otherwise the clients beyond a gateway have only these forms to respond on
		subjects = append(subjects, "$JS.ACK.*.*.*.*.*.*.*", "$JS.FC.*.*.*")
	}
	return subjects
}

// accountKey returns a name that a server in operator mode accepts for an account. Nobody has its private key.
func accountKey(name string) string {
	sum := sha256.Sum256([]byte(name))
	key, _ := nkeys.Encode(nkeys.PrefixByteAccount, sum[:]) // it fails only for an unknown prefix
	return string(key)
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
	slices.Sort(subjects)
	return slices.Compact(subjects)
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
	commandSubjects := bus.Commands
	if t.hasDomainAndGateways() {
		commandSubjects = slices.Concat(bus.Commands, domainAliases(t.domain))
	}
	for _, one := range t.imports[account] {
		commands = commands || slices.ContainsFunc(commandSubjects, collidesWith(coveringSubject(one.to)))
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

// intakeAccount returns an account with the given imports. A stand-in for each exporter
// grants the import, so that the operator's exports stay as they are.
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
