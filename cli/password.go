package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
)

func userPasswordCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "password NAME",
		Short: "Give a user a new password, and later end the old one",
		Long: `Print a new password and its login, such as NAME.2, and update the user's files
in clients. The old password keeps working until you run the command with --finish.
Each step takes effect with a deploy or a reload.`,
		Example: `  holdfast user password billing
  holdfast user password billing --finish`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	open := userTargetFlags(cmd, "change this one configuration `FILE` instead")
	finish := cmd.Flags().Bool("finish", false, "end the old password and its connections")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		target, err := open()
		if err != nil {
			return err
		}
		table, err := site.FindUser(args[0], target.configs)
		if err != nil {
			return err
		}
		if *finish {
			return target.finishPasswordChange(cmd.OutOrStdout(), table)
		}
		return holdingSignals(func() error { return target.beginPasswordChange(cmd.OutOrStdout(), table) })
	}
	return cmd
}

func (t *userTarget) beginPasswordChange(out io.Writer, table *site.UserTable) error {
	err := table.BeginPasswordChange(func(password string) error {
		if err := t.check(); err != nil {
			return err
		}
		logins := table.Logins()
		added := fmt.Sprintf("added a password for user %s to %s\nlogin:        %s\npassword:     %s\n",
			table.Name, strings.Join(table.Files, ", "), logins[len(logins)-1], password)
		if err := printPasswords(out, added); err != nil || t.site == nil {
			return err
		}
		// A table does not say whether its subjects were given as topics. So such a user gets a context only if it has one.
		return t.site.SaveClient(&site.UserLogin{User: table.User, Password: password, IsDevice: hasOnlySubjects(&table.User)})
	})
	if err != nil {
		return fmt.Errorf("the password was not changed:\n%w", err)
	}
	context := t.contextOf(table.Name)
	if context != "" || t.site == nil || !hasOnlySubjects(&table.User) {
		fmt.Fprintln(out, "inbox prefix:", table.InboxPrefix(), "(as before)")
	}
	if context != "" {
		fmt.Fprintln(out, "context:     ", context, "(works after the deploy)")
		if previous := t.site.PreviousContext(table.Name); previous != "" {
			fmt.Fprintln(out, "old context: ", previous, "(stays until --finish)")
		}
	}
	fmt.Fprintf(out, "\n%s\nThen give each client the new login and password. After that, end the old password:\n  holdfast user password %s --finish%s\n",
		t.apply, table.Name, t.flag)
	return nil
}

func (t *userTarget) finishPasswordChange(out io.Writer, table *site.UserTable) error {
	if err := table.FinishPasswordChange(t.check); err != nil {
		return fmt.Errorf("no password was removed:\n%w", err)
	}
	logins := table.Logins()
	fmt.Fprintf(out, "removed the old password of user %s from %s\n", table.Name, strings.Join(table.Files, ", "))
	fmt.Fprintf(out, "The new password will work with the login %s, and also with %s.\n\n%s\n", logins[len(logins)-1], table.Name, t.apply)
	if t.site == nil {
		return nil
	}
	return t.site.RemovePreviousLogin(table.Name)
}
