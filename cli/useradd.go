package cli

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/config"
)

func userAddCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NAME...",
		Short: "Add users with new or existing passwords",
		Long: `Append a [[user]] table for each name to site.toml, and print the new passwords. A
table has only the hash. In a right, %u stands for the user's name. The directory clients
gets the password, and a context for the nats command unless the user has only topics.
In a directory from plain init, the command appends the tables to every member's file.
Outside a site's directory, it changes the service's configuration in /etc/holdfast.
It adds all users or none. Like Mosquitto, --stdin drops the spaces around a name and
around a password.

The users can log in after a deploy or a reload. To change their rights, edit their tables.`,
		Example: `  holdfast user add sensor --publish 'readings.>'
  holdfast user add boiler pump --publish-topics 'sensors/%u/#' --subscribe-topics 'commands/%u/+'
  holdfast user add billing --consume ORDERS/worker --write-buckets invoices`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	var template userTemplate
	u, flags := &template.User, cmd.Flags()
	open := userTargetFlags(cmd, "append to this one configuration `FILE` instead")
	fromStdin := flags.Bool("stdin", false, "read lines NAME:PASSWORD with plain passwords, instead of names")
	flags.StringVar(&u.Account, "account", "", "the user's `ACCOUNT`, if it is not the only one with JetStream")
	flags.StringVar(&u.NKey, "nkey", "", "log in with this public `KEY` instead of a password")
	flags.BoolVar(&u.Admin, "admin", false, "allow everything in the account")
	flags.StringSliceVar(&u.Publish, "publish", nil, "comma-separated `SUBJECTS` to publish to")
	flags.StringSliceVar(&u.Subscribe, "subscribe", nil, "`SUBJECTS` to subscribe and respond to")
	flags.StringSliceVar(&template.publishTopics, "publish-topics", nil, "comma-separated MQTT topic `FILTERS` to publish to")
	flags.StringSliceVar(&template.subscribeTopics, "subscribe-topics", nil, "MQTT topic `FILTERS` to subscribe to")
	flags.StringSliceVar(&u.Consume, "consume", nil, "consumers to receive from, each as `STREAM/CONSUMER`")
	flags.StringSliceVar(&u.Read, "read", nil, "`STREAMS` to read")
	flags.StringSliceVar(&u.ReadBuckets, "read-buckets", nil, "key-value `BUCKETS` and object stores to read")
	flags.StringSliceVar(&u.WriteBuckets, "write-buckets", nil, "`BUCKETS` to read and write")
	flags.BoolVar(&u.SharedInbox, "shared-inbox", false, "allow the inbox prefix _INBOX, where users can see each other's responses")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		var logins []site.UserLogin
		var err error
		switch {
		case *fromStdin == (len(names) > 0):
			return usagef("give either the names of the users, or --stdin with lines NAME:PASSWORD")
		case u.NKey != "" && len(names) != 1:
			return usagef("--nkey is the login of one user; give exactly one name")
		case *fromStdin:
			logins, err = loginsOfLines(cmd.InOrStdin())
		default:
			logins, err = loginsOfNames(names)
		}
		if err != nil {
			return err
		}
		for i := range logins {
			if err := template.applyTo(&logins[i]); err != nil {
				return err
			}
		}
		target, err := open()
		if err != nil {
			return err
		}
		if err := target.addUsers(cmd.OutOrStdout(), cmd.ErrOrStderr(), logins, !*fromStdin); err != nil {
			return fmt.Errorf("no user was added:\n%w", err)
		}
		target.printAdvice(cmd.OutOrStdout(), logins)
		return nil
	}
	return cmd
}

// userTemplate has the flags that all new users share.
type userTemplate struct {
	config.User
	publishTopics, subscribeTopics []string
}

// applyTo gives a login with a name its rights.
func (t *userTemplate) applyTo(l *site.UserLogin) error {
	u, publishTopics, subscribeTopics := t.User, t.publishTopics, t.subscribeTopics
	u.Name = l.Name
	for _, list := range []*[]string{&u.Publish, &u.Subscribe, &u.Consume, &u.Read, &u.ReadBuckets, &u.WriteBuckets, &publishTopics, &subscribeTopics} {
		*list = slices.Clone(*list)
		for i, right := range *list {
			(*list)[i] = strings.ReplaceAll(strings.TrimSpace(right), "%u", u.Name)
		}
	}
	l.IsDevice = len(publishTopics)+len(subscribeTopics) > 0 && len(u.Publish)+len(u.Subscribe) == 0 && hasOnlySubjects(&u)
	var publishErr, subscribeErr error
	u.Publish, publishErr = withTopics("publish", u.Publish, publishTopics)
	u.Subscribe, subscribeErr = withTopics("subscribe", u.Subscribe, subscribeTopics)
	if err := errors.Join(publishErr, subscribeErr); err != nil {
		return err
	}
	l.User = u
	return checkWildTopics(&u, publishTopics, subscribeTopics)
}

func (t *userTarget) addUsers(out, progress io.Writer, logins []site.UserLogin, hasNewPasswords bool) error {
	if err := t.checkNamesAreFree(logins); err != nil {
		return err
	}
	if err := hashPasswords(progress, logins); err != nil {
		return err
	}
	confirm := func() error {
		if err := t.check(); err != nil {
			return err
		}
		if err := printPasswords(out, t.describeAdded(logins, hasNewPasswords)); err != nil || t.site == nil {
			return err
		}
		return t.site.SaveNewClients(logins)
	}
	return holdingSignals(func() error { return site.AddUsers(logins, t.files, confirm) })
}

// checkNamesAreFree finds the likeliest mistake before the slow hashes, and reports it once for a whole list.
func (t *userTarget) checkNamesAreFree(logins []site.UserLogin) error {
	for _, path := range t.configs {
		cfg, err := config.Peek(path)
		if err != nil {
			return err
		}
		var used []string
		for i := range logins {
			if slices.ContainsFunc(cfg.Users, func(u config.User) bool { return u.Name == logins[i].Name }) {
				used = append(used, logins[i].Name)
			}
		}
		if len(used) > 0 && len(logins) > 1 { // for a single user, the check names the line of the other table
			return fmt.Errorf("the user name %s is already used (used names: %d of %d); leave out those that `holdfast user list` shows", used[0], len(used), len(logins))
		}
	}
	return nil
}

// hashPasswords uses all processors, and reports its progress with a long list.
func hashPasswords(progress io.Writer, logins []site.UserLogin) (err error) {
	const perLine = 25
	workers, results := runtime.GOMAXPROCS(0), make(chan error)
	for first := range workers {
		go func() {
			for i := first; i < len(logins); i += workers {
				results <- logins[i].HashPassword()
			}
		}()
	}
	for done := 1; done <= len(logins); done++ {
		err = errors.Join(err, <-results)
		if done%perLine == 0 {
			fmt.Fprintf(progress, "hashed %d of %d passwords\n", done, len(logins))
		}
	}
	return err
}

// describeAdded shows only new passwords.
func (t *userTarget) describeAdded(logins []site.UserLogin, hasNewPasswords bool) string {
	first, out := &logins[0], &strings.Builder{}
	if len(logins) == 1 {
		fmt.Fprintf(out, "added user %s to %s\n", first.Name, strings.Join(t.files, ", "))
	} else {
		fmt.Fprintf(out, "added %d users to %s\n", len(logins), strings.Join(t.files, ", "))
	}
	switch {
	case !hasNewPasswords || first.Password == "":
	case len(logins) == 1:
		fmt.Fprintln(out, "password:    ", first.Password)
	default:
		for i := range logins {
			fmt.Fprintf(out, "%s:%s\n", logins[i].Name, logins[i].Password)
		}
	}
	return out.String()
}

// printAdvice lets the first user stand for all, because they differ only in their names.
func (t *userTarget) printAdvice(out io.Writer, logins []site.UserLogin) {
	first, name := &logins[0], "NAME"
	if len(logins) == 1 {
		name = first.Name
	}
	switch prefix := (&config.User{Name: name}).InboxPrefix(); {
	case first.IsDevice:
	case first.SharedInbox:
		fmt.Fprintln(out, "inbox prefix:", prefix, "(private), or the default _INBOX (shared)")
	default:
		fmt.Fprintln(out, "inbox prefix:", prefix, "(set it in each client of this user)")
	}
	printRemarks(out, &first.User)
	if first.Password != "" && t.contextOf(first.Name) != "" {
		fmt.Fprintln(out, "context:     ", t.site.ContextFile(name))
	}
	fmt.Fprintf(out, "\n%s\n", t.apply)
}

func printRemarks(out io.Writer, u *config.User) {
	for _, subject := range slices.Concat(u.Publish, u.Subscribe) {
		if natsmap.LooksLikeTopic(subject) {
			fmt.Fprintf(out, "warning: the subject %q covers no MQTT topic; for a device, use --publish-topics and --subscribe-topics\n", subject)
		}
	}
	if !u.Admin && len(slices.Concat(u.Publish, u.Subscribe, u.Consume, u.Read, u.ReadBuckets, u.WriteBuckets)) == 0 {
		fmt.Fprintln(out, "note: the user may do nothing yet; add its rights to its table, as docs/operate/users.md describes")
	}
}
