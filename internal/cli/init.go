package cli

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/internal/shell"
	"holdfast/internal/unit"
	"holdfast/node/config"
)

// The files that init writes for each member, named as the systemd unit expects them.
const (
	configName  = "holdfast.toml"
	secretName  = "cluster.secret"
	includeName = "nats.conf"
)

func initCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init NAME=ADDRESS...",
		Short: "Write a configuration for each member of a cluster, and a secret",
		Long: `Write a directory for each member, with its holdfast.toml, the shared
cluster.secret, and a nats.conf for the users and TLS of clients. Copy the files
to /etc/holdfast on that member's machine. The command overwrites nothing.

ADDRESS is the IP address or host name at which the other members reach the
member. It uses the ports 7422 (mesh), 6222 (routes), 4222 (clients) and 8222
(monitor). Further members at the same address use the next higher ports.
HOST:PORT sets the mesh port, and moves the other three by the same amount. The
command prints each member's ports, and refuses to move one below 1024.

If all addresses are loopback addresses, each store is in its member's
directory, so that you can try the cluster on one machine.`,
		Example: `  holdfast init --cluster edge-1 n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
  holdfast init --avoid-leading n3 n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
  holdfast init --dir trial n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cluster := cmd.Flags().String("cluster", config.DefaultCluster, "the cluster's `NAME`")
	dir := cmd.Flags().String("dir", ".", "write the members' directories into `DIR`")
	secretFile := cmd.Flags().String("secret", "", "use the secret in `FILE` instead of a new one, to add members to a cluster")
	avoiding := cmd.Flags().StringSlice("avoid-leading", nil, "comma-separated `NAMES` of the members that lead only while no other can")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		layout, err := newLayout(*cluster, args)
		if err == nil {
			err = layout.markAvoiding(*avoiding)
		}
		if err != nil {
			return usageError{err}
		}
		secret := []byte(rand.Text() + rand.Text())
		if *secretFile != "" {
			existing := config.Config{Cluster: config.Cluster{SecretFile: *secretFile}}
			if secret, err = existing.Secret(); err != nil {
				return err
			}
		}
		if err := writeMembers(cmp.Or(*dir, "."), layout, append(secret, '\n')); err != nil {
			return err
		}
		printNextSteps(cmd.OutOrStdout(), *dir, layout)
		return nil
	}
	return cmd
}

// writeMembers writes every member's files and checks them. After an error it removes them all.
func writeMembers(dir string, l *layout, secret []byte) (err error) {
	var created []string
	defer func() {
		if err != nil {
			for _, path := range slices.Backward(created) {
				err = errors.Join(err, os.Remove(path))
			}
		}
	}()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, m := range l.Members {
		own := filepath.Join(dir, m.Name)
		if err := os.Mkdir(own, 0o755); errors.Is(err, os.ErrExist) {
			return fmt.Errorf("%s exists already, and nothing was written; name another directory with --dir", own)
		} else if err != nil {
			return err
		}
		configFile, secretFile, includeFile := filepath.Join(own, configName), filepath.Join(own, secretName), filepath.Join(own, includeName)
		created = append(created, own, secretFile, configFile, includeFile)
		if err := errors.Join(os.WriteFile(secretFile, secret, 0o600), os.WriteFile(configFile, l.configuration(m), 0o644),
			os.WriteFile(includeFile, []byte(firstInclude), 0o600)); err != nil {
			return err
		}
		if _, err := config.Load(configFile, config.Overrides{}); err != nil {
			return fmt.Errorf("these members give an invalid configuration, and nothing was written:\n%w", err)
		}
	}
	return nil
}

func printNextSteps(out io.Writer, dir string, l *layout) {
	for _, m := range l.Members {
		fmt.Fprintf(out, "wrote %s: clients %s, mesh %s, routes %s, monitor %s\n", filepath.Join(dir, m.Name), m.Clients(), m.Mesh(), m.Routes(), m.Monitor())
		if doubt := doubtAbout(meshPort + m.offset); doubt != "" {
			fmt.Fprintf(out, "warning: member %s: %s\n", m.Name, doubt)
		}
	}
	if len(l.Members) == 2 {
		fmt.Fprintln(out, "note: two members stop serving when either one fails; three survive one failure")
	}
	if l.Local {
		fmt.Fprintln(out, "\nStart each member:")
		for _, m := range l.Members {
			fmt.Fprintf(out, "  holdfast run -c %s\n", shell.Path(filepath.Join(dir, m.Name, configName)))
		}
		return
	}
	fmt.Fprintln(out, "\nClients need no password until you add a user to each "+includeName+".\nInstall Holdfast on each machine, and copy its files:")
	for _, m := range l.Members {
		own := filepath.Join(dir, m.Name)
		if filepath.IsLocal(own) && strings.Contains(own, ":") {
			own = "./" + own // scp would take it for a host
		}
		fmt.Fprintf(out, "  scp %s/* %s\n", shell.Path(own), shell.Quote("root@"+m.bracketedHost()+":"+unit.ConfigDirectory()+"/"))
	}
	fmt.Fprintln(out, "Then run on each machine:\n  systemctl enable --now holdfast")
}
