package natsembed

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/natsfile"
	"holdfast/node/config"
	"holdfast/node/embedding/internal/sitegate"
	"holdfast/node/jetstream"
	"holdfast/node/machine"
	"holdfast/node/mqtt/mqttport"
	"holdfast/node/nats/bus"
)

// included is the parsed nats.include file, which has the NATS server's own syntax. It holds the
// options for the embedded server, with JetStream off, and the JetStream settings for the node.
type included struct {
	options  *server.Options
	disabled bool // JetStream is switched off: jetstream: disabled
	domain   string
	limits   server.JSLimitOpts
	accounts []includedAccount // sorted by name
	unused   []string          // settings that have no effect
	routing  []string          // settings that have no effect in a cluster of several members
	logins   AccountsDigest
	// userNames has the name of each [[user]] with a password, by its logins.
	userNames map[string]string
	keyNames  map[string]string // the same for those with an nkey
	// restricted is by account.
	restricted map[string]restricted
	files      fingerprint
	// givenHosts are those under which clients learn of this node. Its certificate must cover one.
	givenHosts []string
	// httpAddress is http.listen, or "".
	httpAddress string

	resolver any               // as the file has it
	preloads map[string]string // by account: the JWTs of resolver_preload
	jwts     map[string]string // by account: those of resolver_preload and of the resolver's directory
	// hasMemoryResolver describes the file. The options may have a memory resolver in the place of any other.
	hasMemoryResolver bool

	// The node adds to the options, so these keep what the file says.
	serverName       string
	namesCluster     bool
	hasAuthorization bool
	remotes          []*server.RemoteLeafOpts
	stayingRemotes   int // remotes with jetstream_cluster_migrate: false
	leafBlock        any // as the file has it

	siteTables map[string]*sitegate.Table // by login; nil unless the node is a hub

	hasMQTTTable          bool // the MQTT port comes from the node's own configuration
	mqttSharesCertificate bool // that port has the certificate of nats.tls

	plainMQTT    string          // mqtt.plain_listen
	mosquitto    *mqttport.Files // nil without mqtt.include
	isNATSClosed bool            // see closeNATS
	lockedPorts  []string        // see lockIfOpen
	payload      payloadPlan

	shortAckRules shortAckRules

	hasSitePort   bool   // the port for leaf nodes comes from the node's own configuration
	uplinkAccount string // of the [hub] table; "" without one
}

// includedAccount is an account that the configuration names, or that has a valid JWT.
type includedAccount struct {
	name      string
	title     string // the name in its JWT
	jetstream bool
	system    bool                          // the system account
	limits    server.JetStreamAccountLimits // in the form of machine.AccountLimits
	tiers     machine.Tiers                 // they take the place of limits, if there are any
	services  []string                      // subjects under which it imports services of other accounts
	// The subjects of its exports, and those of its imports as the exporters call them.
	exported, imported []string
}

// unlimited are the limits of an account that configures none.
var unlimited = machine.DefaultLimits.JetStreamAccountLimits

// readIncluded parses the file, and leaves the directory of a resolver as it is. The options get a
// resolver with a copy of its JWTs. An empty path gives an empty configuration.
func readIncluded(path string) (*included, error) { return parseIncluded(path, false) }

// complainer takes a problem with a key of the node's own configuration.
type complainer func(key, format string, args ...any)

// readConfigured is parseIncluded, and adds the settings for clients and sites that the node's own configuration has.
func readConfigured(cfg *config.Config, live bool) (*included, error) {
	return readWithUsers(cfg, live, (*included).addUsers)
}

// readSettings is readConfigured for a caller that starts no server. It does not derive the rights of the [[user]] tables,
// which is most of the work for thousands of users.
func readSettings(cfg *config.Config) (*included, error) {
	return readWithUsers(cfg, false, (*included).addUsersWithoutRights)
}

func readWithUsers(cfg *config.Config, live bool, addUsers func(*included, *config.Config, complainer)) (*included, error) {
	in, _, err := parseFor(cfg, live)
	if err != nil {
		return nil, err
	}
	complain := func(_, format string, args ...any) { err = cmp.Or(err, fmt.Errorf(format, args...)) }
	in.addClientPort(cfg, false, complain)
	in.addMQTTPort(cfg, complain)
	in.addHTTP(cfg, complain)
	in.completeDenials()
	addUsers(in, cfg, complain)
	mqttport.DenyCopies(in.options)
	in.addSiteLinks(cfg, complain)
	in.addMosquitto(cfg, complain)
	if cfg.IsTemporary() {
		in.options.Websocket.Port, in.options.MQTT.Port = 0, 0
	}
	in.shortAckRules = in.findShortAckRules()
	if err != nil && in.options.AccountResolver != nil {
		in.options.AccountResolver.Close()
	}
	return in, err
}

// parseIncluded is readIncluded. If live is true, the options have the resolver that the file describes,
// and the caller has to close it.
func parseIncluded(path string, live bool) (*included, error) {
	if path == "" {
		in := &included{options: &server.Options{}, files: fingerprintOf(nil)}
		in.logins = in.digestAccounts(nil)
		return in, nil
	}
	// The server does not expose the JetStream settings of accounts, so the node parses the file too.
	file, parseErr := natsfile.Parse(path)
	if errors.Is(parseErr, natsfile.ErrCycle) {
		return nil, fmt.Errorf("read nats.include %s: %w", path, parseErr)
	}
	if !live {
		defer undoResolverDirectory(file)()
	}
	files := fingerprintOf(file) // first, so that a file that changes meanwhile counts as changed in the next reload
	opts, err := natsfile.Load(path, server.ProcessConfigFile)
	if err = cmp.Or(err, parseErr); err != nil {
		return nil, fmt.Errorf("read nats.include %s: %w", path, err)
	}
	opts.ConfigFile = path // for the server's log; the parser may have read a copy
	in := &included{
		options: opts, files: files, domain: opts.JetStreamDomain, limits: opts.JetStreamLimits,
		serverName: opts.ServerName, namesCluster: opts.Cluster.Name != "", remotes: slices.Clone(opts.LeafNode.Remotes),
	}
	resolver := opts.AccountResolver
	_, in.hasMemoryResolver = resolver.(*server.MemAccResolver)
	in.read(file)
	if err = in.check(path); err == nil {
		in.jwts, err = in.knownJWTs()
	}
	if resolver != nil && (in.hasMemoryResolver || !live || err != nil) {
		resolver.Close()
		opts.AccountResolver = resolverOf(in.jwts)
	}
	return in, err
}

// read takes the node's settings from the parsed file.
func (in *included) read(file map[string]any) {
	opts := in.options
	for key, value := range file {
		in.noteSetting(key, value)
		switch strings.ToLower(key) {
		case "jetstream":
			in.disabled = !opts.JetStream
		case "authorization":
			in.hasAuthorization = true
		case "accounts":
			in.readAccounts(value)
		case "resolver", "account_resolver", "accounts_resolver":
			in.resolver = value
		case "resolver_preload":
			in.preloads = preloadsOf(value)
		case "leaf", "leafnodes":
			in.leafBlock, in.stayingRemotes = value, stayingRemotes(value)
			allowSlowLines(opts, value)
		}
	}
	slices.Sort(in.routing)
	slices.Sort(in.unused)
	slices.SortFunc(in.accounts, func(a, b includedAccount) int { return strings.Compare(a.name, b.name) })
	in.logins = in.digestAccounts(file)
	opts.JetStream, opts.StoreDir = false, ""
}

// check rejects settings that cannot work.
func (in *included) check(path string) error {
	if in.options.JetStreamTpm != (server.JSTpmOpts{}) {
		return fmt.Errorf("nats.include %s: jetstream: tpm is not supported; remove it, and let systemd pass a key from the TPM to store_key_file (see docs/operate/encryption.md)", path)
	}
	if err := in.checkOperator(); err != nil {
		return fmt.Errorf("nats.include %s: %w", path, err)
	}
	system := in.systemAccount()
	for _, a := range in.accounts {
		if a.jetstream && a.name == system {
			return fmt.Errorf("nats.include %s: jetstream can not be enabled on the system account %s", path, system)
		}
	}
	if limit := in.options.MaxPayload; limit > bus.MaxPayload {
		return fmt.Errorf("nats.include %s: max_payload is %d bytes, but a stream accepts messages of at most %d (64MB): lower it", path, limit, bus.MaxPayload)
	}
	if in.options.NoHeaderSupport && !in.disabled {
		return fmt.Errorf("nats.include %s: no_header_support turns off the headers that JetStream clients need; remove it", path)
	}
	leafs := &in.options.LeafNode
	if leafs.IsolateLeafnodeInterest || slices.ContainsFunc(leafs.Remotes, func(r *server.RemoteLeafOpts) bool { return r.LocalIsolation }) {
		return fmt.Errorf("nats.include %s: leafnodes: isolate_leafnode_interest would hide JetStream from leaf nodes; remove it", path)
	}
	return nil
}

func (in *included) readAccounts(block any) {
	accounts, _ := block.(map[string]any)
	for name, value := range accounts {
		if in.declared(name) == nil {
			continue // a variable
		}
		a := includedAccount{name: name, limits: unlimited}
		settings, _ := value.(map[string]any)
		for key, value := range settings {
			switch strings.ToLower(key) {
			case "jetstream":
				a.jetstream, a.limits = accountJetStream(value)
			case "imports":
				a.services = importedServices(value)
				a.imported = sharedSubjects(value)
			case "exports":
				a.exported = sharedSubjects(value)
			}
		}
		in.accounts = append(in.accounts, a)
	}
}

// accountJetStream reads an account's jetstream setting. The server has already validated it
// (parseJetStreamForAccount in the NATS server).
func accountJetStream(value any) (enabled bool, limits server.JetStreamAccountLimits) {
	limits = unlimited
	switch v := value.(type) {
	case bool:
		return v, limits
	case string:
		return strings.HasPrefix(strings.ToLower(v), "enable"), limits
	}
	settings, is := value.(map[string]any)
	for key, value := range settings {
		number, _ := value.(int64)
		switch strings.ToLower(key) {
		case "max_memory", "max_mem", "mem", "memory":
			limits.MaxMemory = number
		case "max_store", "max_file", "max_disk", "store", "disk":
			limits.MaxStore = number
		case "max_streams", "streams":
			limits.MaxStreams = int(number)
		case "max_consumers", "consumers":
			limits.MaxConsumers = int(number)
		case "max_bytes_required", "max_stream_bytes", "max_bytes":
			limits.MaxBytesRequired, _ = value.(bool)
		case "mem_max_stream_bytes", "memory_max_stream_bytes":
			limits.MemoryMaxStreamBytes = number
		case "disk_max_stream_bytes", "store_max_stream_bytes":
			limits.StoreMaxStreamBytes = number
		case "max_ack_pending":
			limits.MaxAckPending = int(number)
		}
	}
	return is, limits
}

// importedServices returns the subjects under which an account imports services of other
// accounts.
func importedServices(value any) (subjects []string) {
	imports, _ := value.([]any)
	for _, one := range imports {
		settings, _ := one.(map[string]any)
		service, _ := settings["service"].(map[string]any)
		subject, _ := service["subject"].(string)
		if to, _ := settings["to"].(string); to != "" {
			subject = to
		}
		if subject != "" {
			subjects = append(subjects, mappingFunction.ReplaceAllLiteralString(subject, "*"))
		}
	}
	return subjects
}

// mappingFunction matches a token such as {{account-hash()}}, which the server replaces by a
// literal. A wildcard in its place covers that literal.
var mappingFunction = regexp.MustCompile(`\{\{[^.]*\}\}`)

// machineLimits returns the limits on an account's stream and consumer configurations. The
// jetstream block sets them for all accounts, and an account may lower MaxAckPending.
func (in *included) machineLimits(a includedAccount) machine.Limits {
	limits := machine.Limits{MaxAckPending: in.limits.MaxAckPending, MaxRequestBatch: in.limits.MaxRequestBatch, Duplicates: in.limits.Duplicates}
	limits.MaxFileStore = in.fileStoreBytes()
	if limit := a.limits.MaxAckPending; limit > 0 && (limits.MaxAckPending <= 0 || limit < limits.MaxAckPending) {
		limits.MaxAckPending = limit
	}
	return limits
}

// batchLimits returns the jetstream block's limits on batch publishes. A limit that is missing
// or below 1 keeps its default.
func (in *included) batchLimits() jetstream.BatchLimits {
	perStream, total := max(in.limits.MaxBatchInflightPerStream, 0), max(in.limits.MaxBatchInflightTotal, 0)
	return jetstream.BatchLimits{
		Messages: max(in.limits.MaxBatchSize, 0), Timeout: max(in.limits.MaxBatchTimeout, 0),
		PerStream: perStream, Total: total, FastPerStream: perStream, FastTotal: total,
	}
}

// accountLimits returns an account's resource limits, or nil for the system account.
func (in *included) accountLimits(a includedAccount) *machine.AccountLimits {
	if a.system {
		return nil
	}
	consumers := cmp.Or(in.limits.DefaultMaxConsumers, machine.DefaultLimits.DefaultMaxConsumers)
	return &machine.AccountLimits{JetStreamAccountLimits: a.limits, Tiers: a.tiers, DefaultMaxConsumers: consumers}
}

// importsAPI reports whether the account imports a service in place of the JetStream API
// (serviceImportShadowed in the NATS server).
func (a *includedAccount) importsAPI() bool {
	return slices.ContainsFunc(a.services, func(subject string) bool { return server.SubjectsCollide(subject, server.JSApiAccountInfo) })
}

// systemAccount returns the name of the system account, or "" if there is none.
func (in *included) systemAccount() string {
	switch {
	case in.options.SystemAccount != "":
		return in.options.SystemAccount
	case in.options.NoSystemAccount || in.hasOperator():
		return ""
	}
	return server.DEFAULT_SYSTEM_ACCOUNT
}

// served returns the accounts that have JetStream enabled. If there is no account besides the
// system account, it returns the default account.
func (in *included) served() []includedAccount {
	if in.disabled {
		return nil
	}
	var served []includedAccount
	others := false
	for _, a := range in.accounts {
		others = others || a.name != in.systemAccount()
		if a.jetstream {
			served = append(served, a)
		}
	}
	if !others && !in.hasOperator() {
		return []includedAccount{{name: server.DEFAULT_GLOBAL_ACCOUNT, jetstream: true, limits: unlimited}}
	}
	return served
}

// attached returns the accounts that need a link: the served accounts and, if the file declares
// any account or an operator, the system account.
func (in *included) attached() []includedAccount {
	attached := in.served()
	if system := in.systemAccount(); !in.disabled && (len(in.accounts) > 0 || in.hasOperator()) && system != "" {
		in.declareSystemAccount(system)
		attached = append(attached, includedAccount{name: system, system: true})
	}
	return attached
}

// declareSystemAccount makes the server create the system account during its setup. The server
// would create its default system account only when it starts.
func (in *included) declareSystemAccount(name string) {
	if opts := in.options; !in.hasOperator() && in.declared(name) == nil {
		opts.SystemAccount, opts.Accounts = name, append(opts.Accounts, server.NewAccount(name))
	} else if opts.SystemAccount == "" {
		opts.SystemAccount = name
	}
}

// declared returns an account of the options, or nil.
func (in *included) declared(name string) *server.Account {
	if i := slices.IndexFunc(in.options.Accounts, func(a *server.Account) bool { return a.Name == name }); i >= 0 {
		return in.options.Accounts[i]
	}
	return nil
}

// maxPayload returns the size limit of a client's message in bytes, at any level of the cluster. See Links.maxPayload.
func (in *included) maxPayload() int {
	return int(cmp.Or(in.options.MaxPayload, server.MAX_PAYLOAD_SIZE))
}

// refused returns the accounts whose API requests get the error that JetStream is not enabled.
func (in *included) refused() []string {
	if in.disabled || len(in.accounts) == 0 {
		return nil
	}
	var names []string
	for _, a := range in.served() {
		if a.name == server.DEFAULT_GLOBAL_ACCOUNT {
			return nil
		}
	}
	for _, a := range in.accounts {
		if !a.jetstream && !a.importsAPI() && a.name != in.systemAccount() {
			names = append(names, a.name)
		}
	}
	if in.hasOperator() {
		return names
	}
	return append(names, server.DEFAULT_GLOBAL_ACCOUNT)
}
