package cli

import (
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
)

// authorityStep is a subcommand of `holdfast authority`.
type authorityStep struct {
	name, short string
	perform     func(s *site.Site, keys x509.PublicKeyAlgorithm, accept func() error) (authority string, err error)
	// makesKey is true if perform uses keys.
	makesKey bool
	// asksSites is true if perform calls accept, which refuses an outdated invitation.
	asksSites bool
	// cutsOff is true if the next deployment needs the step's --without too.
	cutsOff bool
	// done takes the authority's name, and next takes the flags of the next commands.
	done, next string
}

var authoritySteps = []authorityStep{
	{
		name: "add", short: "Add a new authority to ca.pem and to the invitations",
		perform: func(s *site.Site, keys x509.PublicKeyAlgorithm, _ func() error) (string, error) {
			return s.AddAuthority(time.Now(), keys)
		},
		makesKey: true,
		done:     "added the authority %q to ca.pem; the members keep their certificates",
		next: "Run `holdfast deploy%s`. Give ca.pem to every client, and each invitation to its site.\n" +
			"Only when all of them use the new files, run:\n  holdfast authority switch%[1]s",
	},
	{
		name: "switch", short: "Let the next deploy give the members certificates from the new authority",
		perform: func(s *site.Site, _ x509.PublicKeyAlgorithm, accept func() error) (string, error) {
			return s.SwitchAuthority(accept)
		},
		asksSites: true, cutsOff: true,
		done: "the authority %q signs from now on",
		next: "Run `holdfast deploy%s`. From then on, a client or site that lacks this authority cannot connect.\nThen run:\n  holdfast authority finish%[1]s",
	},
	{
		name: "finish", short: "Remove the old authority and its key",
		perform: func(s *site.Site, _ x509.PublicKeyAlgorithm, accept func() error) (string, error) {
			return s.FinishAuthority(accept)
		},
		asksSites: true,
		done:      "removed the authority %q from ca.pem",
		next:      "Run `holdfast deploy%s`. Give ca.pem to every client, and each invitation to its site.\nEach of them trusts the old authority until then.",
	},
}

func authorityCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "authority",
		Short: "Replace the authority of a site's certificates",
		Long: `Replace the authority in three steps: add, switch and finish. Deploy after each.
Clients and invited sites need the new ca.pem between add and switch. No step
needs the old authority's key.

At a hub, switch and finish log in as an administrator and read the sites' last
reports. They refuse until each invited site has reported the new authority.`,
		Example: `  holdfast authority add`,
		RunE:    func(*cobra.Command, []string) error { return usagef("name a subcommand: add, switch or finish") },
	}
	for _, step := range authoritySteps {
		sub := &cobra.Command{Use: step.name, Short: step.short, Example: "  holdfast authority " + step.name}
		dir := sub.Flags().String("dir", ".", "the site's `DIR`")
		var without []string
		if step.asksSites {
			sub.Flags().StringSliceVar(&without, "without", nil, "go on although these comma-separated `SITES` may lack the new authority")
		}
		if step.makesKey {
			sub.Flags().Bool("rsa", false, "use RSA keys, or ECDSA with --rsa=false (default: as the present authority)")
		}
		sub.RunE = func(cmd *cobra.Command, _ []string) error { return step.run(cmd, *dir, without) }
		prepare(sub)
		cmd.AddCommand(sub)
	}
	return cmd
}

func (step authorityStep) run(cmd *cobra.Command, dir string, without []string) error {
	s, err := site.Open(dir)
	if err != nil {
		return err
	}
	authority, err := step.perform(s, chosenKeys(cmd), func() error { return checkSites(cmd, s, without) })
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, step.done+"\n", authority)
	invitations := s.PlanInvitations()
	for _, invitation := range invitations {
		fmt.Fprintln(out, invitation.Text)
	}
	if err := site.Perform(invitations); err != nil {
		return fmt.Errorf("%w; `holdfast prepare` tries that again", err)
	}
	missing, err := s.MissingInvitations()
	for _, path := range missing {
		fmt.Fprintf(out, "warning: %s is missing; copy the site's invitation there, run `holdfast prepare`, and copy it back\n", path)
	}
	flags := dirFlag(s.Dir)
	if step.cutsOff && len(without) > 0 {
		flags += " --without " + strings.Join(without, ",")
	}
	fmt.Fprintf(out, "\n"+step.next+"\n", flags)
	return err
}

// chosenKeys returns an unknown algorithm unless the command has got the flag --rsa.
func chosenKeys(cmd *cobra.Command) x509.PublicKeyAlgorithm {
	switch isRSA, _ := cmd.Flags().GetBool("rsa"); {
	case isRSA:
		return x509.RSA
	case cmd.Flags().Changed("rsa"):
		return x509.ECDSA
	}
	return x509.UnknownPublicKeyAlgorithm
}
