package deploy

import (
	"os"
	"path"
	"path/filepath"
	"strings"

	"holdfast/internal/command/deploy/plan"
	"holdfast/internal/sitepath"
	"holdfast/node/config"
)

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
		Name: cfg.Name, Cluster: cfg.Cluster.Name, Monitor: cfg.Monitor.Listen,
		SecretFile: onMachine(cfg.Cluster.SecretFile), MeshTLS: cfg.Cluster.TLS != config.TLS{},
		ReadAtStart: []string{onMachine(cfg.Cluster.TLS.CA), onMachine(cfg.StoreKeyFile)},
	}
	for _, member := range cfg.Cluster.Members {
		if member.Name != cfg.Name {
			summary.Peers = append(summary.Peers, member.Mesh)
		}
		if member.Leaving {
			summary.Leaving = append(summary.Leaving, member.Name)
		}
	}
	return summary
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
