package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/internal/command/site"
	"holdfast/node"
	"holdfast/node/config"
)

func userCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "user",
		Short:   "Manage the users in a configuration",
		Example: `  holdfast user add sensor --publish 'readings.>'`,
		RunE:    func(*cobra.Command, []string) error { return usagef("name a subcommand: add") },
	}
	add := userAddCommand()
	prepare(add)
	cmd.AddCommand(add)
	return cmd
}

func userAddCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a user with a new password",
		Long: `Append a [[user]] table to site.toml, and print the new password. The table has
only its hash. The command also writes a context for the nats command into the
directory clients. In a directory from plain init, it appends the table to every
member's file. It changes nothing if the result would be invalid.

The user can log in after a deploy or a reload. To change or remove a user, edit
its table. For a new password, delete the table and add the user again.`,
		Example: `  holdfast user add sensor --publish 'readings.>'
  holdfast user add billing --consume ORDERS/worker --write-buckets invoices`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	var u config.User
	flags := cmd.Flags()
	dir := flags.String("dir", ".", "the site's `DIR`")
	file := configFlag(cmd, "append to this one configuration `FILE` instead")
	cmd.MarkFlagsMutuallyExclusive("dir", "config")
	flags.StringVar(&u.Account, "account", "", "the user's `ACCOUNT`, if it is not the only one with JetStream")
	flags.StringVar(&u.NKey, "nkey", "", "log in with this public `KEY` instead of a password")
	flags.BoolVar(&u.Admin, "admin", false, "allow everything in the account")
	flags.StringSliceVar(&u.Publish, "publish", nil, "comma-separated `SUBJECTS` to publish to")
	flags.StringSliceVar(&u.Subscribe, "subscribe", nil, "`SUBJECTS` to subscribe and respond to")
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
		if file() != "" {
			return addUserToFile(cmd.OutOrStdout(), &u, file())
		}
		s, err := site.Open(*dir)
		if err != nil {
			return err
		}
		return addUserToSite(cmd.OutOrStdout(), &u, s)
	}
	return cmd
}

func addUserToSite(out io.Writer, u *config.User, s *site.Site) error {
	members := s.Complete()
	if len(members) == 0 {
		return errors.New("no member has all its files; run `holdfast prepare` first")
	}
	saved := false
	password, err := site.AddUser(u, s.UserFiles(), func(password string) (err error) {
		err = checkMembers(io.Discard, members)
		if err == nil && password != "" {
			saved, err = s.SaveClient(u, password)
		}
		return err
	})
	if err != nil {
		return err
	}
	printUser(out, u, password, s.UserFiles())
	if saved {
		fmt.Fprintln(out, "context:     ", s.ContextFile(u.Name))
	}
	fmt.Fprintf(out, "\nTo apply it, run:\n  holdfast deploy%s\n", dirFlag(s.Dir))
	return nil
}

func addUserToFile(out io.Writer, u *config.User, file string) error {
	password, err := site.AddUser(u, []string{file}, func(string) error {
		_, err := config.Load(file, config.Overrides{}, node.Check)
		return err
	})
	if err != nil {
		return err
	}
	printUser(out, u, password, []string{file})
	fmt.Fprintln(out, "\nCopy the file's last table to the other members, and reload each node.")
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
	if !u.Admin && len(slices.Concat(u.Publish, u.Subscribe, u.Consume, u.Read, u.ReadBuckets, u.WriteBuckets)) == 0 {
		fmt.Fprintln(out, "note: the user may do nothing yet; add its rights to its table, as docs/operate/security.md describes")
	}
}
