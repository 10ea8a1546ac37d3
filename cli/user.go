package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/internal/host/unit/unitpath"
	"holdfast/internal/mqtt/natsmap"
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

func userAddCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a user with a new password",
		Long: `Append a [[user]] table to site.toml, and print the new password. The table has
only its hash. The command also writes a context for the nats command into the
directory clients. In a directory from plain init, it appends the table to every
member's file. Outside a site's directory, it changes the service's configuration
in /etc/holdfast. It changes nothing if the result would be invalid.

The user can log in after a deploy or a reload. To change its rights, edit its table.`,
		Example: `  holdfast user add sensor --publish 'readings.>'
  holdfast user add boiler --publish-topics 'sensors/boiler/#' --subscribe-topics 'commands/boiler/+'
  holdfast user add billing --consume ORDERS/worker --write-buckets invoices`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	var u config.User
	flags := cmd.Flags()
	open := userTargetFlags(cmd, "append to this one configuration `FILE` instead")
	flags.StringVar(&u.Account, "account", "", "the user's `ACCOUNT`, if it is not the only one with JetStream")
	flags.StringVar(&u.NKey, "nkey", "", "log in with this public `KEY` instead of a password")
	flags.BoolVar(&u.Admin, "admin", false, "allow everything in the account")
	flags.StringSliceVar(&u.Publish, "publish", nil, "comma-separated `SUBJECTS` to publish to")
	flags.StringSliceVar(&u.Subscribe, "subscribe", nil, "`SUBJECTS` to subscribe and respond to")
	publishTopics := flags.StringSlice("publish-topics", nil, "comma-separated MQTT topic `FILTERS` to publish to")
	subscribeTopics := flags.StringSlice("subscribe-topics", nil, "MQTT topic `FILTERS` to subscribe to")
	flags.StringSliceVar(&u.Consume, "consume", nil, "consumers to receive from, each as `STREAM/CONSUMER`")
	flags.StringSliceVar(&u.Read, "read", nil, "`STREAMS` to read")
	flags.StringSliceVar(&u.ReadBuckets, "read-buckets", nil, "key-value `BUCKETS` and object stores to read")
	flags.StringSliceVar(&u.WriteBuckets, "write-buckets", nil, "`BUCKETS` to read and write")
	flags.BoolVar(&u.SharedInbox, "shared-inbox", false, "allow the inbox prefix _INBOX, where users can see each other's responses")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		u.Name = args[0]
		if err := config.CheckName(u.Name); err != nil {
			return usagef("user name %q: %v", u.Name, err)
		}
		var publishErr, subscribeErr error
		u.Publish, publishErr = withTopics("publish", u.Publish, *publishTopics)
		u.Subscribe, subscribeErr = withTopics("subscribe", u.Subscribe, *subscribeTopics)
		if err := errors.Join(publishErr, subscribeErr); err != nil {
			return err
		}
		if err := checkWildTopics(&u, *publishTopics, *subscribeTopics); err != nil {
			return err
		}
		target, err := open()
		if err != nil {
			return err
		}
		return target.addUser(cmd.OutOrStdout(), &u)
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

// accept checks the changed files, and saves a user's new password. It returns the path of the user's context, or "".
func (t *userTarget) accept(u *config.User, password string) (context string, err error) {
	err = t.check()
	if err != nil || t.site == nil || password == "" {
		return "", err
	}
	saved, err := t.site.SaveClient(u, password)
	if !saved {
		return "", err
	}
	return t.site.ContextFile(u.Name), err
}

func (t *userTarget) addUser(out io.Writer, u *config.User) error {
	var context string
	password, err := site.AddUser(u, t.files, func(password string) (err error) {
		context, err = t.accept(u, password)
		return err
	})
	if err != nil {
		return err
	}
	printUser(out, u, password, t.files)
	if context != "" {
		fmt.Fprintln(out, "context:     ", context)
	}
	fmt.Fprintf(out, "\n%s\n", t.apply)
	return nil
}

func printUser(out io.Writer, u *config.User, password string, files []string) {
	fmt.Fprintf(out, "added user %s to %s\n", u.Name, strings.Join(files, ", "))
	if password != "" {
		fmt.Fprintln(out, "password:    ", password)
	}
	if u.SharedInbox {
		fmt.Fprintln(out, "inbox prefix:", u.InboxPrefix(), "(private), or the default _INBOX (shared)")
	} else {
		fmt.Fprintln(out, "inbox prefix:", u.InboxPrefix(), "(set it in each client of this user)")
	}
	for _, subject := range slices.Concat(u.Publish, u.Subscribe) {
		if natsmap.LooksLikeTopic(subject) {
			fmt.Fprintf(out, "warning: the subject %q covers no MQTT topic; for a device, use --publish-topics and --subscribe-topics\n", subject)
		}
	}
	if !u.Admin && len(slices.Concat(u.Publish, u.Subscribe, u.Consume, u.Read, u.ReadBuckets, u.WriteBuckets)) == 0 {
		fmt.Fprintln(out, "note: the user may do nothing yet; add its rights to its table, as docs/operate/users.md describes")
	}
}
