package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/internal/host/unit/unitpath"
	"holdfast/node"
	"holdfast/node/config"
)

func userCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "user",
		Short:   "Manage the users in a configuration",
		Example: `  holdfast user add sensor --publish 'readings.>'`,
		RunE: func(*cobra.Command, []string) error {
			return usagef("name a subcommand: add, list, password or remove")
		},
	}
	for _, sub := range []*cobra.Command{userAddCommand(), userListCommand(), userPasswordCommand(), userRemoveCommand()} {
		prepare(sub)
		cmd.AddCommand(sub)
	}
	return cmd
}

// userTarget has the users that a command changes: those of a site's directory, or of one configuration.
type userTarget struct {
	site  *site.Site // nil for one configuration
	files []string   // get a new user
	// configs have the present users. A site has one for each member, because a member may include files of its own.
	configs []string
	check   func() error
	flag    string // names the target in another command
	apply   string // tells the operator the next step
}

// userTargetFlags adds --dir and --config. The function that it returns opens the target that they name.
func userTargetFlags(cmd *cobra.Command, configUsage string) func() (*userTarget, error) {
	dir := cmd.Flags().String("dir", ".", "the site's `DIR`")
	file := configFlag(cmd, configUsage)
	cmd.MarkFlagsMutuallyExclusive("dir", "config")
	return func() (*userTarget, error) { return openUserTarget(cmd, *dir, file()) }
}

func openUserTarget(cmd *cobra.Command, dir, file string) (*userTarget, error) {
	if file != "" {
		check := func() error {
			_, err := config.Load(file, config.Overrides{OtherMachine: awaitsItsMachine(file)}, node.Check)
			return err
		}
		apply := "Make the same change at the other members, and reload each node."
		if cfg, err := config.Peek(file); err == nil && len(cfg.Cluster.Members) < 2 {
			apply = "To apply it, start or reload the node with that file."
		}
		return &userTarget{files: []string{file}, configs: []string{file}, check: check, flag: " --config " + shell.Path(file), apply: apply}, nil
	}
	s, err := site.Open(dir)
	if !cmd.Flags().Changed("dir") && (errors.Is(err, site.ErrNoSite) || sitepath.Same(dir, unit.ConfigDirectory())) {
		return openInstalledUsers()
	}
	if err != nil {
		return nil, err
	}
	members := s.Complete()
	if len(members) == 0 {
		return nil, errors.New("no member has all its files; run `holdfast prepare` first")
	}
	check := func() error { return checkMembers(io.Discard, members) }
	t := &userTarget{site: s, files: s.UserFiles(), check: check, flag: dirFlag(s.Dir), apply: "To apply it, run:\n  holdfast deploy" + dirFlag(s.Dir)}
	for _, m := range s.Members {
		if sitepath.Exists(m.ConfigFile()) {
			t.configs = append(t.configs, m.ConfigFile())
		}
	}
	return t, nil
}

// openInstalledUsers returns the users of this machine's service.
func openInstalledUsers() (*userTarget, error) {
	if _, err := os.Stat(unit.ConfigFile); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("this is %w; for a single node, name its file with --config", site.ErrNoSite)
	}
	if sitepath.Exists(filepath.Join(unit.ConfigDirectory(), unitpath.RecordName)) {
		return nil, errors.New("`holdfast deploy` manages this machine's files; run the command in the site's directory, and deploy")
	}
	if unix.Access(unit.ConfigFile, unix.W_OK) == unix.EACCES {
		return nil, fmt.Errorf("this account cannot write %s; run the command again with sudo", unit.ConfigFile)
	}
	cfg, err := config.Peek(unit.ConfigFile)
	if err != nil {
		return nil, err
	}
	check := func() error {
		_, err := config.Load(unit.ConfigFile, config.Overrides{}, node.Check)
		return err
	}
	t := &userTarget{files: []string{unit.ConfigFile}, configs: []string{unit.ConfigFile}, check: check, apply: "To apply it, run:\n  systemctl reload holdfast"}
	if shared := filepath.Join(unit.ConfigDirectory(), site.SharedFile); slices.Contains(cfg.Files(), shared) {
		t.files = []string{shared}
	}
	if len(cfg.Cluster.Members) > 1 {
		t.apply = "Make the same change at the other members, and run this on each machine:\n  systemctl reload holdfast"
	}
	return t, nil
}

// contextOf returns the path of a user's context, or "".
func (t *userTarget) contextOf(user string) string {
	if t.site == nil || !sitepath.Exists(t.site.ContextFile(user)) {
		return ""
	}
	return t.site.ContextFile(user)
}

// hasOnlySubjects reports whether all rights of a user are of the kinds that an MQTT device can use.
func hasOnlySubjects(u *config.User) bool {
	return !u.Admin && !u.SharedInbox && len(slices.Concat(u.Consume, u.Read, u.ReadBuckets, u.WriteBuckets)) == 0
}
