package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/printable"
	"holdfast/node/config"
)

func userListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the users and their rights",
		Long:    `List the [[user]] tables. The users of a nats.conf or a mosquitto.conf are in those files.`,
		Example: `  holdfast user list`,
	}
	open := userTargetFlags(cmd, "read this one configuration `FILE` instead")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		target, err := open()
		if err != nil {
			return err
		}
		cfg, err := config.Peek(target.files[0])
		if err != nil {
			return err
		}
		return printUsers(cmd.OutOrStdout(), cfg.Users)
	}
	return cmd
}

func printUsers(out io.Writer, users []config.User) error {
	if len(users) == 0 {
		_, err := fmt.Fprintln(out, "there is no [[user]] table; `holdfast user add` adds one")
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tACCOUNT\tLOGIN\tRIGHTS")
	for i := range users {
		u := &users[i]
		login := "password"
		if u.NKey != "" {
			login = "nkey"
		} else if u.PreviousPasswordHash != "" {
			login = "two passwords"
		}
		row := fmt.Sprintf("%s\t%s\t%s\t%s", u.Name, cmp.Or(u.Account, "(default)"), login, rightsOf(u))
		fmt.Fprintln(table, printable.Text(row))
	}
	return table.Flush()
}

func rightsOf(u *config.User) string {
	if u.Admin {
		return "admin"
	}
	var rights []string
	add := func(key string, values []string) {
		if len(values) > 0 {
			rights = append(rights, key+" "+strings.Join(values, ", "))
		}
	}
	add("publish", u.Publish)
	add("subscribe", u.Subscribe)
	add("consume", u.Consume)
	add("read", u.Read)
	add("read_buckets", u.ReadBuckets)
	add("write_buckets", u.WriteBuckets)
	return cmp.Or(strings.Join(rights, "; "), "none")
}

func userRemoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a user",
		Long: `Delete a [[user]] table, and the user's files in the directory clients. A deploy or a reload
then closes the user's connections. The command changes nothing if the result would be invalid.`,
		Example:           `  holdfast user remove sensor`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	open := userTargetFlags(cmd, "change this one configuration `FILE` instead")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		target, err := open()
		if err != nil {
			return err
		}
		files, err := site.RemoveUser(args[0], target.files, target.check)
		if err != nil {
			return fmt.Errorf("no user was removed:\n%w", err)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "removed user %s from %s\n\n%s\n", args[0], strings.Join(files, ", "), target.apply)
		if target.site == nil {
			return nil
		}
		return target.site.RemoveClient(args[0])
	}
	return cmd
}
