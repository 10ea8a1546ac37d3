package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/node/config"
)

const defaultSSHPort = 22

// peekConfig reads the configuration in a copy of a machine's directory. It does not check the files that it names.
func peekConfig(dir string) (*config.Config, error) {
	return config.Peek(filepath.Join(dir, path.Base(plan.ConfigFile)), "name", "cluster.name", "monitor.listen")
}

// summarize returns what the plan needs of a configuration.
func summarize(cfg *config.Config) plan.Config {
	onMachine := func(file string) string {
		for name, named := range cfg.NamedFiles() {
			if named == file && !filepath.IsAbs(name) {
				return plan.ConfigDirectory + sitepath.Inside(name)
			}
		}
		return file
	}
	summary := plan.Config{
		Name: cfg.Name, Cluster: cfg.Cluster.Name, Monitor: cfg.Monitor.Listen, Hosts: map[string]string{},
		SecretFile: onMachine(cfg.Cluster.SecretFile), MeshTLS: cfg.Cluster.TLS != config.TLS{},
		ReadAtStart: []string{onMachine(cfg.Cluster.TLS.CA), onMachine(cfg.StoreKeyFile)},
		NATSFile:    onMachine(cfg.NATS.Include),
	}
	if hub := cfg.Hub; hub != nil {
		dial := fmt.Appendf(nil, "%q", []any{hub.Site, hub.Password, hub.Addresses, hub.CertificateHosts, hub.Authority, hub.Account})
		summary.Site, summary.Dial = hub.Site, plan.NewFile(dial, 0).Hash
	}
	if tunnel := cfg.Tunnel; tunnel != nil {
		summary.SSHPort = cmp.Or(tunnel.SSHPorts[cfg.Name], tunnel.SSHPort, defaultSSHPort)
	}
	summary.StoreKeyFile = onMachine(cfg.StoreKeyFile)
	summary.Storage = forecast.Storage{Store: storeOnMachine(cfg), RAMDiskMB: cfg.RAMDiskMB, LimitBytes: int64(cfg.StoreLimitMB) << 20,
		ContinuesAlone: cfg.Cluster.WhenMajorityLost == config.Continue, Streaming: cfg.Stan.Settings()}
	for _, file := range slices.Sorted(maps.Values(cfg.NamedFiles())) {
		file = onMachine(file)
		if !strings.HasPrefix(file, plan.ConfigDirectory) && !sitepath.IsWithin(file, unit.CredentialsDirectory) {
			summary.OutsideFiles = append(summary.OutsideFiles, file)
		}
	}
	for _, name := range cfg.NamedDirectories() {
		name = strings.TrimPrefix(name, plan.ConfigDirectory)
		if !filepath.IsAbs(name) {
			summary.ListedDirectories = append(summary.ListedDirectories, path.Join(plan.ConfigDirectory, sitepath.Inside(name+"/")))
		}
	}
	if cfg.Archive != nil {
		summary.ArchiveURL = cfg.Archive.URL
	}
	if cfg.Archive != nil && cfg.Archive.Dir != "" {
		summary.ArchiveDir = directoryOnMachine(cfg, cfg.Archive.Dir)
	}
	var definitions []string
	for _, d := range cfg.Definitions() { // without the account, which a file may leave out
		definitions = append(definitions, fmt.Sprintln(d.Stream, d.Consumer, d.Config, d.AllowShrink))
		summary.AllowsShrink = summary.AllowsShrink || d.AllowShrink
	}
	summary.Misspellings = cfg.Misspellings()
	if len(definitions) > 0 {
		slices.Sort(definitions)
		summary.Definitions = plan.NewFile([]byte(strings.Join(definitions, "")), 0).Hash
	}
	for _, member := range cfg.Cluster.Members {
		summary.Hosts[member.Name], _, _ = net.SplitHostPort(member.Mesh)
		if member.Name != cfg.Name {
			summary.Peers = append(summary.Peers, member.Mesh)
		}
		if member.Leaving {
			summary.Leaving = append(summary.Leaving, member.Name)
		}
	}
	for _, invited := range cfg.Sites {
		summary.Invited = append(summary.Invited, invited.Name)
	}
	host, port, _ := net.SplitHostPort(cfg.SiteAddress()) // the check on the machine reports a wrong address
	if host == summary.Hosts[cfg.Name] || net.ParseIP(host).IsUnspecified() {
		host = ""
	}
	summary.SiteAddress = net.JoinHostPort(host, port)
	return summary
}

// storeOnMachine returns the store of the service, wherever the configuration was read.
func storeOnMachine(cfg *config.Config) string {
	if cfg.Store == config.DefaultStore {
		return unit.StateDirectory
	}
	return directoryOnMachine(cfg, cfg.Store)
}

func directoryOnMachine(cfg *config.Config, dir string) string {
	if name, err := filepath.Rel(filepath.Dir(cfg.Files()[0]), dir); err == nil && filepath.IsLocal(name) {
		return plan.ConfigDirectory + name
	}
	return path.Clean(dir)
}

// configOnMachine reads the configuration from a machine's files. It returns nil if they have none that it can read.
func configOnMachine(files map[string]plan.Found) (*plan.Config, error) {
	dir, err := os.MkdirTemp("", "holdfast-deploy-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for file, found := range files {
		name, ok := strings.CutPrefix(file, plan.ConfigDirectory)
		if !ok || !filepath.IsLocal(name) || path.Ext(name) != ".toml" {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(dir, name), found.Content, 0o600); err != nil {
			return nil, err
		}
	}
	cfg, err := peekConfig(dir)
	if err != nil {
		return nil, nil // the plan shows such a file as edited
	}
	return new(summarize(cfg)), nil
}
