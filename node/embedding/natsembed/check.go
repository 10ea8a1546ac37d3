package natsembed

import (
	"errors"
	"fmt"
	"os"

	"holdfast/internal/natsfile"
	"holdfast/node/config"
	"holdfast/node/member"
	"holdfast/node/nats/natsprivate"
)

// Check adds a complaint to cfg for each error in nats.include that a start would meet,
// including port conflicts and the accounts of [stan], [fleet] and definitions. It notes the settings that
// have no effect, and warns of ports without authentication and of a certificate that clients may refuse. It opens no port.
func Check(cfg *config.Config) {
	in := check(cfg)
	if in == nil {
		return
	}
	if warning := openPorts(in.options, in.plainMQTT); warning != "" {
		cfg.Warn("nats.listen", "%s", warning)
	}
	if warning := exposedHTTP(in.options, in.httpAddress); warning != "" {
		cfg.Warn("http.listen", "%s", warning)
	}
	if warning := newTopology(in, "", false).shortAckWarning(in.findShortAckRules()); warning != "" {
		cfg.Warn("nats.include", "%s", warning)
	}
	if warning := uncoveredAddress(in.options, in.givenHosts); warning != "" {
		cfg.Warn("nats.tls.cert", "%s", warning)
	}
}

// CheckReload is Check without these warnings. A running server warns of what is really in force.
func CheckReload(cfg *config.Config) { check(cfg) }

// check returns the settings with the completed options of the server, or nil if the configuration makes none.
func check(cfg *config.Config) *included {
	if err := natsprivate.Check(); err != nil {
		cfg.Complain("", "%v", err)
		return nil
	}
	if _, err := os.ReadFile(cfg.NATS.Include); err != nil && cfg.NATS.Include != "" {
		return nil // config.Load reports the error
	}
	in, unchecked, err := parseFor(cfg, false)
	if errors.Is(err, errOperatorElsewhere) {
		cfg.Note("nats.include", "%s is not checked here, because %v", cfg.NATS.Include, err)
		return nil
	}
	for _, path := range unchecked {
		cfg.Note("nats.include", "%s is not checked here; deploy checks it on the machine", path)
	}
	if err != nil {
		cfg.Complain("nats.include", "%v", err)
		return nil
	}
	if err := in.checkBounds(); err != nil {
		cfg.Complain("nats.include", "nats.include %s: %v", cfg.NATS.Include, err)
		return nil
	}
	in.addClientPort(cfg, true, cfg.Complain)
	in.addMQTTPort(cfg, cfg.Complain)
	if problem := in.foreignSessions(); problem != nil { // a start goes on, because the node serves its other ports
		cfg.Complain("nats.include", "%s; %s", problem.Text, problem.Remedy)
	}
	in.warnOfPlainMQTT(cfg)
	in.warnOfInactiveThreshold(cfg)
	in.warnOfUncoveredMQTTHosts(cfg)
	in.addHTTP(cfg, cfg.Complain)
	in.warnOfWildcardsInRights(cfg)
	in.addUsers(cfg, cfg.Complain)
	in.addSiteLinks(cfg, cfg.Complain)
	in.addMosquitto(cfg, cfg.Complain)
	in.noteMosquitto(cfg)
	if in.options.MQTT.Port != 0 || cfg.MQTT.Include != "" || len(cfg.Bridges()) > 0 {
		cfg.NoteCopiesWithoutDevices()
	}
	in.noteIgnored(cfg)
	for _, warning := range natsfile.RepeatedSettings(cfg.NATS.Include) {
		cfg.Warn("nats.include", "%s", warning)
	}
	if cfg.Stan != nil {
		if _, err := in.streamingAccount(cfg.Stan); err != nil {
			cfg.Complain("stan.account", "%v", err)
		}
	}
	if cfg.Fleet != nil {
		in.checkFleet(cfg)
	}
	in.checkDefinitions(cfg)
	in.warnOfUnnamedSenders(cfg)
	in.resolveBridges(cfg.Bridges(), cfg.Complain)
	checkPidFile(cfg, in.options.PidFile)
	warnOfForeignAddresses(cfg)
	alone := len(cfg.Cluster.Members) < 2
	ownCluster := alone && hasOwnCluster(in.options, cfg)
	if err := in.checkLinks(cfg); err != nil {
		cfg.Complain("nats.include", "nats.include %s: %v", cfg.NATS.Include, err)
	}
	opts, err := natsOptions(in.options, cfg, nil)
	if err != nil {
		return nil // a bad address, which config.Load reports
	}
	srv, err := newServer(opts) // also fills in the default listen addresses
	if err == nil {
		err = configureAccounts(srv, in)
	}
	if err != nil {
		cfg.Complain("nats.include", "nats.include %s: %v", cfg.NATS.Include, err)
	}
	if err := in.checkPreloads(); err != nil {
		cfg.Complain("nats.include", "nats.include %s: resolver_preload: %v", cfg.NATS.Include, err)
	}
	checkListeners(cfg, opts, ownCluster, in.hasSitePort)
	for _, text := range in.missingCertificates(opts) { // a start only warns, because the node serves its other ports
		cfg.Complain("nats.include", "%s", text)
	}
	if err != nil {
		return nil
	}
	return in
}

// checkLinks finds the accounts that could not get their links. It also declares the system account.
func (in *included) checkLinks(cfg *config.Config) error {
	attached := in.attached()
	if len(attached) > member.MaxAccounts {
		return fmt.Errorf("a node can enable JetStream for at most %d accounts, the system account included", member.MaxAccounts)
	}
	routed := len(cfg.Cluster.Members) > 1
	ways := in.planOfFile(newTopology(in, cfg.Cluster.Name, routed)).ways
	for _, a := range attached {
		if err := in.checkAccountName(a.name, routed); err != nil {
			return err
		}
		for _, imports := range ways.intakes(a.name) {
			if _, err := intakeAccount(a.name, imports); err != nil {
				return ofAccount(a.name, err)
			}
		}
	}
	return nil
}
