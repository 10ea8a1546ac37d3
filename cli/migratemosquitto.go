package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/internal/host/container"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/unit"
	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mosquitto/database"
	"holdfast/node"
	"holdfast/node/config"
)

// servingTimeout bounds the wait for a node that the import has started.
const servingTimeout = time.Minute

// mosquittoMigration is `holdfast migrate --from-mosquitto`.
type mosquittoMigration struct {
	source    string
	file      func() string
	overrides config.Overrides
	options   database.ImportOptions
	flags     *pflag.FlagSet // that belong to no other source

	checksRetainSource bool
}

func mosquittoFlags(cmd *cobra.Command) *mosquittoMigration {
	m := &mosquittoMigration{file: configFlag(cmd, "the target's configuration `FILE`"), flags: &pflag.FlagSet{}}
	m.flags.StringVar(&m.source, "from-mosquitto", "", "import a stopped Mosquitto's data; `FILE` is its mosquitto.conf or mosquitto.db")
	m.flags.StringVar(&m.overrides.Mosquitto, "mosquitto", "", "with a mosquitto.db, the `FILE` that the target will run (default: mqtt.include)")
	m.flags.StringVar(&m.overrides.Store, "store", "", "with --from-mosquitto, the target's store `DIR`, as for run")
	m.flags.StringVar(&m.options.Account, "account", "", "with --from-mosquitto, the `ACCOUNT` of the devices (default: mqtt.account)")
	m.flags.BoolVar(&m.options.Replace, "replace", false, "with --from-mosquitto, first delete all MQTT sessions and retained messages")
	m.flags.BoolVar(&m.checksRetainSource, "check-retain-source", false,
		"with --from-mosquitto, leave out retained messages that the ACL now forbids")
	cmd.Flags().AddFlagSet(m.flags)
	return m
}

func (m *mosquittoMigration) checkFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		switch isOwn := m.flags.Lookup(flag.Name) != nil; {
		case flag.Name == "config" || flag.Name == "dry-run":
		case isOwn && m.source == "":
			err = usagef("--%s needs --from-mosquitto FILE", flag.Name)
		case !isOwn && m.source != "":
			err = usagef("--%s does not go with --from-mosquitto, which works on the target's machine; name the target with --config", flag.Name)
		}
	})
	return err
}

func (m *mosquittoMigration) run(cmd *cobra.Command, isDryRun bool) error {
	if m.overrides.Store == "" && useInstalledConfig(cmd) {
		cmd.PrintErrln("using the configuration", m.file())
	}
	cfg, path, err := m.locate()
	if err != nil {
		return err
	}
	content, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) { // a relative path starts in the directory in which Mosquitto ran
		return fmt.Errorf("nothing was imported: %w; Mosquitto saves that file when it stops, so stop it first; if it has never run, skip this step; "+
			"if its database is elsewhere, name both files, with `--from-mosquitto DATABASE --mosquitto FILE`", err)
	}
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("nothing was imported: %w; make a copy with `(umask 077; sudo cat %s > copy.db)`, "+
			"and name both files, with `--from-mosquitto copy.db --mosquitto FILE`", err, shell.Path(path))
	}
	if err != nil {
		return fmt.Errorf("nothing was imported: %w", err)
	}
	db, err := database.Parse(content)
	if err != nil {
		return fmt.Errorf("nothing was imported from %s: %w", path, err)
	}
	m.options.Account = cmp.Or(m.options.Account, cfg.MQTT.Account)
	if mosquitto := cfg.Mosquitto(); mosquitto != nil {
		m.follow(mosquitto, db)
		m.options.RemoteIDs = remoteIDs(cmd.OutOrStdout(), mosquitto.Bridges, db, m.options)
		warnOfRunningBroker(cmd.OutOrStdout(), mosquitto)
	} else if at := slices.IndexFunc(db.Sessions, mayBeBacklog); at >= 0 {
		return fmt.Errorf("nothing was imported, because the session %q may be the backlog of a bridge; name mosquitto.conf with --mosquitto",
			db.Sessions[at].ClientID)
	}
	m.describe(cmd.OutOrStdout(), path, db)
	if m.checksRetainSource {
		content, err = withoutHiddenMessages(cmd.OutOrStdout(), cfg.Mosquitto(), db, content)
	}
	if err != nil {
		return err
	}
	if isDryRun {
		return node.CheckMosquittoImport(cfg, content, m.options.Bridges)
	}
	ctx, stop := untilSignal(cmd.Context())
	defer stop()
	send := func(monitor string) error { return m.send(ctx, cmd.OutOrStdout(), monitor, content) }
	if m.file() != "" || m.overrides.Store != "" { // otherwise the target is the node that `status` finds
		cfg.NATS.Listen, cfg.Monitor.Listen = "", "" // a node with only the same ports is not the target
	}
	if monitor, isRunning := cfg.RunningMonitor(); isRunning {
		return send(monitor)
	}
	return m.withClosedNode(ctx, cmd.ErrOrStderr(), cfg, send)
}

// locate returns the target's configuration with Mosquitto's file in it, and the path of the database.
func (m *mosquittoMigration) locate() (cfg *config.Config, path string, err error) {
	content, err := os.ReadFile(m.source)
	if err != nil {
		return nil, "", err
	}
	if database.IsSQLite(content) {
		return nil, "", fmt.Errorf("nothing was imported from %s: %s", m.source, conf.UnreadableSQLite)
	}
	isDatabase := database.HasMagic(content) || strings.HasSuffix(m.source, ".db")
	if !isDatabase {
		m.overrides.Mosquitto = m.source
	}
	m.overrides.NoMQTTListen = true // it may have one of Mosquitto's ports, and the import opens neither
	cfg, err = config.Load(m.file(), m.overrides)
	switch {
	case err != nil || isDatabase:
		return cfg, m.source, err
	case cfg.Mosquitto().SQLite.IsSet():
		return nil, "", fmt.Errorf("nothing was imported: %w", cfg.Mosquitto().SQLite.Problemf("%s", conf.UnreadableSQLite))
	case cfg.Mosquitto().Database == "": // the operator may have removed the plugin's line
		return nil, "", fmt.Errorf("nothing was imported: %s lacks `persistence true`, so it names no mosquitto.db; "+
			"if Mosquitto saves no data, skip this step; if it has used its plugin for SQLite, note that %s", m.source, conf.UnreadableSQLite)
	}
	return cfg, cfg.Mosquitto().Database, nil
}

const freeLocalPort = "127.0.0.1:0"

// follow takes from Mosquitto's configuration what its database does not say.
func (m *mosquittoMigration) follow(mosquitto *conf.Config, db *database.Database) {
	m.options.Bridges = bridgeSessions(mosquitto.Bridges, db)
	m.options.Publishers = bridgePublishers(mosquitto.Bridges, db, m.options.Bridges)
	m.options.MaxPayloadBytes = max(mosquitto.Limits.PacketBytes, mosquitto.Limits.PayloadBytes)
	if !slices.ContainsFunc(mosquitto.Listeners, func(l conf.Listener) bool { return l.AllowsAnonymous }) { // see database.Session.User
		m.options.LoginPrefix = conf.LoginPrefix
	}
}

// withoutHiddenMessages removes the retained messages that `check_retain_source true` hides. The node does not have the ACL yet.
func withoutHiddenMessages(out io.Writer, mosquitto *conf.Config, db *database.Database, content []byte) ([]byte, error) {
	if mosquitto == nil {
		return nil, usagef("--check-retain-source needs the ACL; name mosquitto.conf with --mosquitto")
	}
	rules, problems := access.LoadACLs(mosquitto)
	if len(problems) > 0 {
		return nil, fmt.Errorf("nothing was imported: %w", problems[0])
	}
	hidden := map[uint64]bool{}
	for _, m := range db.Retained {
		if from := m.Publisher; rules.HidesRetained(from.Port, from.User, from.ClientID, m.Topic) {
			hidden[m.Number] = true
		}
	}
	fmt.Fprintf(out, "retained messages left out, because their publishers have lost the right to the topic: %d\n", len(hidden))
	return database.WithoutRetained(content, hidden), nil
}

// mayBeBacklog reports whether a session looks like that of a bridge, which Mosquitto saves without a time to live.
func mayBeBacklog(s *database.Session) bool {
	return len(s.Queue) > 0 && (s.ExpirySeconds == 0 || strings.HasPrefix(s.ClientID, localPrefix))
}

// localPrefix begins the client ID under which Mosquitto queues for a bridge, unless local_clientid names another.
const localPrefix = "local."

// bridgeSessions returns the names of the bridges by the client IDs of their sessions.
func bridgeSessions(bridges []conf.Bridge, db *database.Database) map[string]string {
	names := map[string]string{}
	var unnamed []string
	for _, bridge := range bridges {
		local, remote := writtenIDs(bridge)
		if local == "" && remote == "" {
			unnamed = append(unnamed, bridge.Name)
		} else {
			names[cmp.Or(local, localPrefix+remote)] = bridge.Name
		}
	}
	// The default is local.HOST.NAME, and this machine may have another name. A renamed machine leaves its old session behind,
	// so the last one counts. One NAME may end with another, so the longest chooses first.
	slices.SortFunc(unnamed, func(a, b string) int { return len(b) - len(a) })
	for _, name := range unnamed {
		for _, s := range slices.Backward(db.Sessions) {
			if id := s.ClientID; names[id] == "" && isDefaultID(id, name) {
				names[id] = name
				break
			}
		}
	}
	return names
}

// isDefaultID reports whether a client ID is local.HOST.NAME for some host.
func isDefaultID(id, name string) bool {
	remote, isLocal := strings.CutPrefix(id, localPrefix)
	return isLocal && strings.HasSuffix(remote, "."+name)
}

// bridgePublishers finds database.ImportOptions.Publishers. It takes the result of bridgeSessions. A bridge with cleansession
// leaves no session. A retained message may also be older than the host's name, or than the client ID in the block.
func bridgePublishers(bridges []conf.Bridge, db *database.Database, sessions map[string]string) map[string]string {
	names := map[string]string{}
	for _, m := range db.Retained {
		id := m.Publisher.ClientID
		if m.Publisher.Port != 0 || sessions[id] != "" {
			continue
		}
		for _, b := range bridges {
			if isDefaultID(id, b.Name) && len(b.Name) > len(names[id]) { // one NAME may end with another
				names[id] = b.Name
			}
		}
	}
	return names
}

// lastDefaultID returns HOST.NAME from the newest retained message that a bridge has brought under one of the publishers, or "".
func lastDefaultID(name string, db *database.Database, publishers map[string]string) (id string) {
	var newest uint64
	for _, m := range db.Retained {
		if from := m.Publisher; from.Port == 0 && publishers[from.ClientID] == name && m.Number >= newest {
			id, newest = strings.TrimPrefix(from.ClientID, localPrefix), m.Number
		}
	}
	return id
}

// writtenIDs returns "" for a client ID that a block does not set.
func writtenIDs(bridge conf.Bridge) (local, remote string) {
	values := map[string]string{}
	for _, line := range bridge.Lines {
		values[line.Key] = line.Value
	}
	return values["local_clientid"], cmp.Or(values["remote_clientid"], values["clientid"])
}

// remoteIDs finds and reports database.ImportOptions.RemoteIDs. It takes no ID from a retained message. That may stem from
// a disk image that many sites share, and sites with one ID would disconnect each other.
func remoteIDs(out io.Writer, bridges []conf.Bridge, db *database.Database, options database.ImportOptions) map[string]string {
	sessions, ids := map[string]string{}, map[string]string{}
	for session, name := range options.Bridges {
		sessions[name] = session
	}
	for _, b := range bridges {
		local, remote := writtenIDs(b)
		last := lastDefaultID(b.Name, db, options.Publishers)
		switch {
		case remote != "":
		case local == "" && sessions[b.Name] != "":
			ids[b.Name] = strings.TrimPrefix(sessions[b.Name], localPrefix)
			fmt.Fprintf(out, "the bridge %s has the client ID %q at the far side\n", b.Name, ids[b.Name])
		case last != "":
			fmt.Fprintf(out, "warning: the bridge %s has brought a retained message with the client ID %q; "+
				"to keep that ID on a host with another name, add `remote_clientid %[2]s` to the block\n", b.Name, last)
		default:
			fmt.Fprintf(out, "warning: no session or retained message shows the remote client ID of the bridge %s; "+
				"if Mosquitto ran on a host with another name, add `remote_clientid THAT_HOST.%[1]s` to the block\n", b.Name)
		}
	}
	return ids
}

func (m *mosquittoMigration) describe(out io.Writer, path string, db *database.Database) {
	fmt.Fprintf(out, "%s has retained messages: %d, sessions: %d\n", path, len(db.Retained), len(db.Sessions))
	for _, s := range db.Sessions {
		if name, isBridge := m.options.Bridges[s.ClientID]; isBridge {
			fmt.Fprintf(out, "the session %q is the backlog of the bridge %s; messages: %d\n", s.ClientID, name, len(s.Queue))
		} else if mayBeBacklog(s) {
			fmt.Fprintf(out, "warning: the session %q looks like a bridge's, but no bridge of mosquitto.conf will send its %d messages\n",
				s.ClientID, len(s.Queue))
		}
	}
	isOfUnknownBridge := func(saved *database.Message) bool {
		from := saved.Publisher
		return from.Port == 0 && strings.HasPrefix(from.ClientID, localPrefix) && m.options.BridgeOf(from) == ""
	}
	if at := slices.IndexFunc(db.Retained, isOfUnknownBridge); at >= 0 {
		fmt.Fprintf(out, "warning: the retained messages of %q count as this site's own, and can replace a far side's values; "+
			"if that bridge still exists, import with the mosquitto.conf that has its block\n", db.Retained[at].Publisher.ClientID)
	}
	if !db.IsFinal {
		fmt.Fprintln(out, "warning: Mosquitto still runs, or did not stop in order; the database lacks what has happened since its last save")
	}
}

// warnOfRunningBroker exists because a running Mosquitto leaves the database of its last stop in place.
func warnOfRunningBroker(out io.Writer, mosquitto *conf.Config) {
	for _, l := range mosquitto.Listeners {
		listener, err := net.Listen(l.Family(), l.Address())
		if err == nil {
			listener.Close()
		} else if errors.Is(err, syscall.EADDRINUSE) {
			fmt.Fprintf(out, "warning: port %d is in use; if that is Mosquitto, its database is out of date until you stop it\n", l.Port)
			return
		}
	}
}

// withClosedNode runs the target in this process, without its ports for devices and its bridges.
func (m *mosquittoMigration) withClosedNode(ctx context.Context, log io.Writer, cfg *config.Config, use func(monitor string) error) error {
	// This process would leave files that the service cannot write, and it lacks the unit's mounts.
	isService := unit.Reads(m.file()) && !container.IsInside()
	if isService || len(cfg.Cluster.Members) > 1 || belongsToAnother(cfg.Store) {
		return errors.New("nothing was imported, because the node does not run; start it without mqtt.include, so that no device connects yet")
	}
	cfg.MQTT = config.MQTT{
		MaxQueuedMessages: cfg.MQTT.MaxQueuedMessages, MaxQueuedMB: cfg.MQTT.MaxQueuedMB, MaxSessionAbsence: cfg.MQTT.MaxSessionAbsence,
	}
	cfg.NATS.Listen, cfg.Monitor.Listen = freeLocalPort, freeLocalPort
	cfg.HTTP = config.HTTP{}
	cfg.MakeTemporary()
	n, err := node.Start(cfg, newLogger(log, config.Log{Level: "error"}))
	if err != nil {
		return fmt.Errorf("nothing was imported: %w", err)
	}
	starting, cancel := context.WithTimeout(ctx, servingTimeout)
	defer cancel()
	err = n.WaitServing(starting)
	if err == nil {
		fmt.Fprintln(log, "importing into the store", cfg.Store)
		err = use(n.MonitorAddr().String())
	}
	stopping, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return errors.Join(err, n.Stop(stopping))
}

func belongsToAnother(path string) bool {
	info, err := os.Stat(path)
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid()
}

func (m *mosquittoMigration) send(ctx context.Context, out io.Writer, monitor string, content []byte) error {
	options, _ := json.Marshal(m.options) // texts always encode
	query := url.Values{database.ImportParameter: {string(options)}}
	target := url.URL{Scheme: "http", Host: monitor, Path: database.ImportPath, RawQuery: query.Encode()}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(content))
	if err != nil {
		return err
	}
	request.Header.Set("Expect", "100-continue") // so that a refusal is not lost behind a large body
	direct := http.Transport{DisableKeepAlives: true, ExpectContinueTimeout: servingTimeout}
	response, err := direct.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("%s: %w", m.options.UnknownOutcome(), err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch response.StatusCode {
	case http.StatusOK:
		fmt.Fprintf(out, "%s", text)
		return err
	case http.StatusConflict:
		return errors.New(string(bytes.TrimSpace(text)))
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return errors.New("nothing was imported, because the node runs an older release; upgrade it")
	}
	return fmt.Errorf("nothing was imported into the node at %s: %s", monitor, bytes.TrimSpace(text))
}
