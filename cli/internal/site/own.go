package site

import (
	"fmt"
	"strings"

	"holdfast/internal/host/sitepath"
)

// ownFile is a file or a directory that only the workstation has.
type ownFile struct {
	name       string // in the site's directory; that of a directory ends with a slash
	secret     bool
	secureOnly bool   // a directory from plain init never has it
	loss       string // what the operator can do without it
}

// ownFiles has all that the commands write into a site's directory, and that no machine can give back. The
// .gitignore, the file modes, the reserved names and the advice after a loss follow from this table.
var ownFiles = []ownFile{
	{authorityKeyFile, true, true, "A new member or address needs it, or else a new authority: holdfast authority add"},
	{IdentityFile, true, false, "Without it, nobody can read the archive and the backups that are encrypted for it. Put a new key into " + RecipientsFile + ", and deploy."},
	{ClientsDir + "/", true, true, "Without a user's password, give the user a new one: holdfast user password NAME"},
	{InvitationsDir + "/", true, false, "Copy each invitation from its site's " + HubFile + ", or write another: holdfast invite NAME --new-password"},
	{SSHFile, false, false, "Write it again if members have ssh addresses of their own."},
	{KnownHostsFile, false, false, "An invited site needs it for --via. Deploy once without that flag."},
}

// secretDirectories returns the directories of the table that have secrets. It may repeat a name.
func secretDirectories() (names []string) {
	for _, f := range ownFiles {
		if dir, _, below := strings.Cut(f.name, "/"); below && f.secret {
			names = append(names, dir)
		}
	}
	return names
}

// DescribeLost returns a line for each file that only a workstation can have, and that the directory lacks.
func (s *Site) DescribeLost() (text string) {
	for _, f := range ownFiles {
		applies := s.Secure || !f.secureOnly
		if applies && !sitepath.Exists(s.path(f.name)) {
			text += fmt.Sprintf("  %-21s %s\n", f.name, f.loss)
		}
	}
	return text
}
