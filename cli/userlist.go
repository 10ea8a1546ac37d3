package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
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
		Long:    `List the [[user]] tables of all members. A nats.conf or a mosquitto.conf may have more users.`,
		Example: `  holdfast user list`,
	}
	open := userTargetFlags(cmd, "read this one configuration `FILE` instead")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		target, err := open()
		if err != nil {
			return err
		}
		return printUsers(cmd.OutOrStdout(), target.configs)
	}
	return cmd
}

// printUsers prints each different row once. If the members differ, a further column says which of them have the row.
func printUsers(out io.Writer, configs []string) error {
	var rows []string
	members := map[string][]string{} // by row
	for _, path := range configs {
		cfg, err := config.Peek(path)
		if err != nil {
			return err
		}
		for i := range cfg.Users {
			row := rowOf(&cfg.Users[i])
			if members[row] == nil {
				rows = append(rows, row)
			}
			members[row] = append(members[row], cfg.Name)
		}
	}
	if len(rows) == 0 {
		_, err := fmt.Fprintln(out, "there is no [[user]] table; `holdfast user add` adds one")
		return err
	}
	header := "NAME\tACCOUNT\tLOGIN\tRIGHTS"
	if slices.ContainsFunc(rows, func(row string) bool { return len(members[row]) < len(configs) }) {
		header += "\tMEMBERS"
		for i, row := range rows {
			rows[i] += "\t" + strings.Join(members[row], ", ")
		}
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, header)
	for _, row := range rows {
		fmt.Fprintln(table, printable.Text(row))
	}
	return table.Flush()
}

func rowOf(u *config.User) string {
	login := "password"
	if u.NKey != "" {
		login = "nkey"
	} else if u.PreviousPasswordHash != "" {
		login = "two passwords"
	}
	return fmt.Sprintf("%s\t%s\t%s\t%s", u.Name, cmp.Or(u.Account, "(default)"), login, rightsOf(u))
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
		Long: `Delete a [[user]] table at every member, and the user's files in the directory clients. A deploy or
a reload then closes the user's connections. Nothing changes if the result would be invalid.`,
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
		if target.site != nil && len(target.configs) < len(target.site.Members) {
			return errors.New("no user was removed, because a member has no holdfast.toml; run `holdfast prepare` first")
		}
		files, err := site.RemoveUser(args[0], target.configs, target.check)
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
