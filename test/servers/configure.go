package servers

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The files in a member's folder.
const (
	ConfigFile = "holdfast.toml"
	NATSFile   = "nats.conf" // Holdfast's nats.include, or the whole configuration of nats-server
)

// Configure writes the files of a member of Holdfast, and returns the arguments that make the binary run it.
func (c *Cluster) Configure(m *Member) ([]string, error) {
	files := map[string]string{m.Path(ConfigFile): c.TOML(m)}
	if include := c.include(m); include != "" {
		files[m.Path(NATSFile)] = include
	}
	if c.Secret != "" {
		files[c.secretFile()] = c.Secret + "\n"
	}
	for path, text := range files {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return []string{"run", "--config", m.Path(ConfigFile)}, nil
}

// TOML returns a member's configuration of Holdfast, as a user would write it.
func (c *Cluster) TOML(m *Member) string {
	var b strings.Builder
	optional := func(key, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s = %q\n", key, value)
		}
	}
	fmt.Fprintf(&b, "name  = %q\nstore = %q\n%s\n", m.Name, m.Store, lines(c.Settings, m.Settings))
	fmt.Fprintf(&b, "[nats]\nlisten = %q\n", m.Address(ClientPort))
	if len(c.Members) > 0 {
		fmt.Fprintf(&b, "routes = %q\n", m.Address(RoutePort))
	}
	if c.include(m) != "" {
		fmt.Fprintf(&b, "include = %q\n", NATSFile)
	}
	if c.CopyKbit > 0 {
		fmt.Fprintf(&b, "copy_kbit_per_s = %d\n", c.CopyKbit)
	}
	fmt.Fprintf(&b, "\n[monitor]\nlisten = %q\n\n[cluster]\n", m.Address(MonitorPort))
	fmt.Fprintf(&b, "name = %q\n", cmp.Or(c.Name, "holdfast"))
	optional("secret_file", c.secretFile())
	optional("when_majority_lost", c.WhenMajorityLost)
	if m.DialHost != "" {
		fmt.Fprintf(&b, "listen = %q\n", m.Address(MeshPort))
	}
	b.WriteString(lines(m.ClusterKeys))
	for _, other := range c.Members {
		fmt.Fprintf(&b, "\n[[cluster.member]]\nname   = %q\nmesh   = %q\nroutes = %q\n",
			other.Name, other.dialAddress(MeshPort), other.dialAddress(RoutePort))
	}
	if c.Streaming {
		b.WriteString("\n[stan]\n")
	}
	return b.String() + lines(c.Tables, m.Tables)
}

func (c *Cluster) include(m *Member) string { return lines(c.Include, m.Include) }

func (c *Cluster) secretFile() string {
	if c.Secret != "" {
		return filepath.Join(c.Folder, "cluster.secret")
	}
	return c.SecretFile
}

// lines joins texts, and ends the last line of each.
func lines(texts ...string) (all string) {
	for _, text := range texts {
		if text != "" {
			all += strings.TrimSuffix(text, "\n") + "\n"
		}
	}
	return all
}

// ConfigureNATS writes a member's configuration of nats-server, and returns its path. The settings end the
// file, so a block in them replaces an included block of the same name.
func (c *Cluster) ConfigureNATS(m *Member, settings string) (string, error) {
	var b strings.Builder
	b.WriteString(c.include(m))
	fmt.Fprintf(&b, "server_name: %s\nlisten: %q\n", m.Name, m.Address(ClientPort))
	if len(c.Members) > 1 {
		fmt.Fprintf(&b, "cluster {\n  name: %s\n  listen: %q\n  routes: [\n", cmp.Or(c.Name, "nats"), m.Address(RoutePort))
		for _, other := range c.Members {
			if other.Name != m.Name {
				fmt.Fprintf(&b, "    \"nats-route://%s\"\n", other.dialAddress(RoutePort))
			}
		}
		b.WriteString("  ]\n}\n")
	}
	return m.Path(NATSFile), os.WriteFile(m.Path(NATSFile), []byte(b.String()+settings), 0o600)
}

// configureNATS configures a member of a JetStream cluster. sync is the value of sync_interval, or "" for the
// server's default.
func configureNATS(sync string) func(*Cluster, *Member) ([]string, error) {
	return func(c *Cluster, m *Member) ([]string, error) {
		settings := fmt.Sprintf("http: %q\njetstream {\n  store_dir: %q\n", m.Address(MonitorPort), m.Store)
		if sync != "" {
			settings += fmt.Sprintf("  sync_interval: %s\n", sync)
		}
		file, err := c.ConfigureNATS(m, settings+"}\n")
		return []string{"-c", file}, err
	}
}
