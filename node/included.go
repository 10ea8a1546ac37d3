package node

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/conf"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/bus"
	"holdfast/node/jetstream"
	"holdfast/node/machine"
)

// included is what a configuration in the NATS server's own syntax says: options
// for the embedded server, in which JetStream is off, and what its jetstream
// blocks mean for this node.
type included struct {
	options  *server.Options
	disabled bool // JetStream is switched off: jetstream: disabled
	domain   string
	limits   server.JSLimitOpts
	accounts []includedAccount // by name
	unused   []string          // settings that mean nothing here
	routing  []string          // those that mean nothing where there are several members
}

// includedAccount is an account that the configuration names.
type includedAccount struct {
	name      string
	jetstream bool
	system    bool                          // the system account
	limits    server.JetStreamAccountLimits // as machine.AccountLimits has them
	services  []string                      // subjects under which it imports services of other accounts
}

// unlimited are the limits of an account that says none.
var unlimited = machine.DefaultLimits.JetStreamAccountLimits

// readIncluded reads such a file; without a path there is nothing in it.
func readIncluded(path string) (*included, error) {
	if path == "" {
		return &included{options: &server.Options{}}, nil
	}
	opts, err := server.ProcessConfigFile(path)
	if err != nil {
		return nil, fmt.Errorf("read nats.include %s: %w", path, err)
	}
	if len(opts.TrustedOperators) > 0 || len(opts.TrustedKeys) > 0 {
		return nil, fmt.Errorf("nats.include %s: accounts of an operator (JWT) cannot be served yet; configure them under accounts", path)
	}
	in := &included{
		options: opts, domain: opts.JetStreamDomain, limits: opts.JetStreamLimits,
	}
	if opts.JetStreamKey != "" || opts.JetStreamTpm != (server.JSTpmOpts{}) {
		return nil, fmt.Errorf("nats.include %s: jetstream: the store is not encrypted by the node; remove key and tpm, and encrypt the disk", path)
	}
	// The server does not tell what the accounts say about JetStream.
	file, err := conf.ParseFile(path)
	if err != nil {
		return nil, fmt.Errorf("read nats.include %s: %w", path, err)
	}
	for key, value := range file {
		switch strings.ToLower(key) {
		case "jetstream":
			in.disabled = !opts.JetStream
			in.unused = append(in.unused, otherSettings(key, value, "domain", "limits", "strict", "enable", "enabled")...)
		case "accounts":
			in.readAccounts(value)
		case "cluster":
			in.routing = otherSettings(key, value, heededOfCluster...)
		case "debug", "trace", "trace_verbose", "trace_headers":
			in.unused = append(in.unused, key+" (without `holdfast run --debug`)")
		case "logfile", "log_file", "logfile_size_limit", "log_size_limit", "logfile_max_num", "log_max_num", "logtime", "logtime_utc", "syslog", "remote_syslog",
			"listen", "host", "net", "port", "server_name":
			in.unused = append(in.unused, key)
		}
	}
	slices.Sort(in.unused)
	slices.SortFunc(in.accounts, func(a, b includedAccount) int { return strings.Compare(a.name, b.name) })
	opts.JetStream, opts.StoreDir = false, ""
	return in, in.check(path)
}

// check refuses what cannot work.
func (in *included) check(path string) error {
	system := in.systemAccount()
	for _, a := range in.accounts {
		if a.jetstream && a.name == system {
			return fmt.Errorf("nats.include %s: jetstream can not be enabled on the system account %s", path, system)
		}
	}
	if most := in.options.MaxPayload; most > bus.MaxPayload {
		return fmt.Errorf("nats.include %s: max_payload is %d bytes, and a stream takes messages of at most %d (64MB): lower it", path, most, bus.MaxPayload)
	}
	leafs := &in.options.LeafNode
	if leafs.IsolateLeafnodeInterest || slices.ContainsFunc(leafs.Remotes, func(r *server.RemoteLeafOpts) bool { return r.LocalIsolation }) {
		return fmt.Errorf("nats.include %s: leafnodes: isolate_leafnode_interest would hide JetStream from leaf nodes; remove it", path)
	}
	return nil
}

// otherSettings are the names of the settings in a block that are not among those given.
func otherSettings(name string, block any, given ...string) (others []string) {
	settings, _ := block.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if !slices.Contains(given, strings.ToLower(key)) {
			others = append(others, name+"."+key)
		}
	}
	return others
}

func (in *included) readAccounts(block any) {
	accounts, _ := block.(map[string]any)
	for name, value := range accounts {
		if !slices.ContainsFunc(in.options.Accounts, func(a *server.Account) bool { return a.Name == name }) {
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
			}
		}
		in.accounts = append(in.accounts, a)
	}
}

// accountJetStream reads the jetstream setting of an account, which the server
// has checked (parseJetStreamForAccount of the NATS server).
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

// importedServices are the subjects under which the clients of an account reach
// services of others.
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

// machineLimits are those of configurations: of the jetstream block, for every
// account, and of the account, which may be lower.
func (in *included) machineLimits(a includedAccount) machine.Limits {
	limits := machine.Limits{MaxAckPending: in.limits.MaxAckPending, MaxRequestBatch: in.limits.MaxRequestBatch, Duplicates: in.limits.Duplicates}
	if most := a.limits.MaxAckPending; most > 0 && (limits.MaxAckPending <= 0 || most < limits.MaxAckPending) {
		limits.MaxAckPending = most
	}
	return limits
}

// batchLimits are those of the jetstream block on batches of publishes. What it does
// not say, or says with a number below 1, is left to the default.
func (in *included) batchLimits() jetstream.BatchLimits {
	perStream, total := max(in.limits.MaxBatchInflightPerStream, 0), max(in.limits.MaxBatchInflightTotal, 0)
	return jetstream.BatchLimits{
		Messages: max(in.limits.MaxBatchSize, 0), Timeout: max(in.limits.MaxBatchTimeout, 0),
		PerStream: perStream, Total: total, FastPerStream: perStream, FastTotal: total,
	}
}

// accountLimits is how much an account may use.
func (in *included) accountLimits(a includedAccount) *machine.AccountLimits {
	if a.system {
		return nil
	}
	allowed := machine.AccountLimits{JetStreamAccountLimits: a.limits, DefaultMaxConsumers: in.limits.DefaultMaxConsumers}
	if allowed.DefaultMaxConsumers == 0 {
		allowed.DefaultMaxConsumers = machine.DefaultLimits.DefaultMaxConsumers
	}
	return &allowed
}

// ownAPI reports whether the account imports a service in the place of the
// JetStream API (serviceImportShadowed of the NATS server).
func (a *includedAccount) ownAPI() bool {
	return slices.ContainsFunc(a.services, func(subject string) bool { return server.SubjectsCollide(subject, server.JSApiAccountInfo) })
}

// systemAccount is the name of the system account; empty: there is none.
func (in *included) systemAccount() string {
	switch {
	case in.options.SystemAccount != "":
		return in.options.SystemAccount
	case in.options.NoSystemAccount:
		return ""
	}
	return server.DEFAULT_SYSTEM_ACCOUNT
}

// served are the accounts that have JetStream: those that say so or, when there
// are no accounts besides the system account, the default one.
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
	if !others {
		return []includedAccount{{name: server.DEFAULT_GLOBAL_ACCOUNT, jetstream: true, limits: unlimited}}
	}
	return served
}

// attached are the accounts that the node is attached to: those that have
// JetStream, and the system account, if there are accounts.
func (in *included) attached() []includedAccount {
	attached := in.served()
	if system := in.systemAccount(); !in.disabled && len(in.accounts) > 0 && system != "" {
		in.nameSystemAccount(system)
		attached = append(attached, includedAccount{name: system, system: true})
	}
	return attached
}

// nameSystemAccount has the NATS server make the system account at once. It would
// make its default one only when it starts.
func (in *included) nameSystemAccount(name string) {
	opts := in.options
	opts.SystemAccount = name
	if !slices.ContainsFunc(opts.Accounts, func(a *server.Account) bool { return a.Name == name }) {
		opts.Accounts = append(opts.Accounts, server.NewAccount(name))
	}
}

// refused are the accounts whose clients are told that they have no JetStream.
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
		if !a.jetstream && !a.ownAPI() && a.name != in.systemAccount() {
			names = append(names, a.name)
		}
	}
	return append(names, server.DEFAULT_GLOBAL_ACCOUNT)
}

// mapDomain lets clients of an account use the API under the name of the domain
// as well.
func mapDomain(account *server.Account, domain string) error {
	if domain == "" {
		return nil
	}
	for _, under := range []struct{ name, subject string }{
		{"INFO", "$JS.API.INFO"}, {"STREAM.>", "$JS.API.STREAM.>"}, {"CONSUMER.>", "$JS.API.CONSUMER.>"}, {"DIRECT.>", "$JS.API.DIRECT.>"},
		{"META.>", "$JS.API.META.>"}, {"SERVER.>", "$JS.API.SERVER.>"}, {"ACCOUNT.>", "$JS.API.ACCOUNT.>"}, {"$KV.>", "$KV.>"}, {"$OBJ.>", "$OBJ.>"},
	} {
		if err := account.AddMapping("$JS."+domain+".API."+under.name, under.subject); err != nil {
			return err
		}
	}
	return nil
}
