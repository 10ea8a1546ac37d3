package site

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/usertext"
	"holdfast/node/config"
)

// sitePortTable keeps a hub's port and domain after its last site has gone, so that no restart is due then.
const sitePortTable = "\n# This cluster accepts invited sites; see docs/operate/sites.md.\n[site_port]\n"

// Hub is a Holdfast cluster that invites sites.
type Hub struct {
	// Tables are the files to which a new [[site]] belongs.
	Tables []string
	// Configs are the holdfast.toml of the members that stay.
	Configs []string
	// AuthorityFile has the certificates (PEM) by which a site recognises the hub.
	AuthorityFile string
	// DailyLimit is the max_bytes_per_day of a new table as the operator has spelled it, or "". Load checks it.
	DailyLimit string
	// Load reads and checks the configuration of a member.
	Load func(file string) (HubMember, error)
}

// Invite writes the invitation of a site to a file. If the hub has no table for the site yet, it appends the given
// one, and reports that. Otherwise it follows the hub's table, and keeps the password of the file unless newPassword
// is set. After an error the hub's files are as before.
func (h *Hub) Invite(site config.Site, path string, newPassword bool) (added bool, err error) {
	cfg, err := config.Peek(h.Configs[0])
	if err != nil {
		return false, err
	}
	at := slices.IndexFunc(cfg.Sites, func(s config.Site) bool { return s.Name == site.Name })
	if at < 0 {
		return true, h.add(site, path, cfg.SitePort == nil)
	}
	if len(site.Collect)+len(site.Receives) > 0 || site.Account != "" || h.DailyLimit != "" {
		return false, fmt.Errorf("site %s is invited already; edit its [[site]] table, and then run `holdfast invite %[1]s` without lists", site.Name)
	}
	return false, h.renew(cfg.Sites[at], path, newPassword)
}

func (h *Hub) add(site config.Site, path string, first bool) error {
	password, err := randomPassword(&site.PasswordHash)
	if err != nil {
		return err
	}
	text := "\n[[site]]\n" + tableOf(site)
	if h.DailyLimit != "" {
		text += "max_bytes_per_day = " + plainJSON(h.DailyLimit) + "\n"
	}
	if first {
		text = sitePortTable + text
	}
	err = appendAll(h.Tables, text, func() error {
		member, err := h.Load(h.Configs[0])
		if err != nil {
			return err
		}
		// Only a new table is refused for its filters. A site that has one must be able to change its password.
		if err := site.CheckFilters(member.Config); err != nil {
			return err
		}
		invitation, err := h.invitationOf(&site, password)
		if err != nil {
			return err
		}
		return writeInvitation(path, invitation)
	})
	if err != nil {
		return fmt.Errorf("site %s was not invited:\n%w", site.Name, err)
	}
	return nil
}

func (h *Hub) renew(site config.Site, path string, newPassword bool) (err error) {
	hash, password := site.PasswordHash, ""
	if newPassword {
		password, err = randomPassword(&hash)
	} else {
		password, err = passwordIn(path, &site)
	}
	if err != nil {
		return err
	}
	invitation, err := h.invitationOf(&site, password)
	if err == nil && newPassword {
		err = errors.Join(checkReplaceable(path, site.Name), h.replaceHash(&site, hash, false))
	}
	if err == nil && newPassword {
		err = h.replaceHash(&site, hash, true)
	}
	if err != nil {
		return err
	}
	return writeInvitation(path, invitation)
}

// passwordIn returns the password of an earlier invitation, if it is still that of the site.
func passwordIn(path string, site *config.Site) (string, error) {
	earlier, err := config.PeekHub(path)
	if err == nil && bcrypt.CompareHashAndPassword([]byte(site.PasswordHash), []byte(earlier.Hub.Password)) != nil {
		err = fmt.Errorf("%s has another password", path)
	}
	if err != nil {
		return "", fmt.Errorf("the hub keeps only a hash of the password of site %s, and its last invitation is needed: %w\n"+
			"name that file with --output, or add --new-password, which disconnects the site until it has the new file", site.Name, err)
	}
	return earlier.Hub.Password, nil
}

// replaceHash overwrites the hash of a site in place, so that each file keeps its comments, its owner and the links
// to it. Without write, it only finds the hash.
func (h *Hub) replaceHash(site *config.Site, hash string, write bool) error {
	for _, path := range h.Tables {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text, old := usertext.Decode(content), site.PasswordHash
		if strings.Count(text, old) != 1 || len(old) != len(hash) {
			return fmt.Errorf("%s must have the password_hash of site %s exactly once; delete the site's table, and invite the site again", path, site.Name)
		}
		if !write {
			continue
		}
		if err := convertToUTF8(path); err != nil {
			return err
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt([]byte(hash), int64(strings.Index(text, old)))
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// checkReplaceable refuses a file that is anything but an invitation of the site.
func checkReplaceable(path, site string) error {
	if !sitepath.Exists(path) {
		return nil
	}
	text, err := os.ReadFile(path)
	if err == nil && !bytes.HasPrefix(text, []byte(invitationTitle(site))) {
		err = fmt.Errorf("%s exists, and is no invitation of site %s; name another file with --output", shell.Path(path), site)
	}
	return err
}

func invitationTitle(site string) string {
	return "# The invitation of the site " + site + ", written by holdfast invite.\n"
}

// readInvitation also returns the content of the file.
func readInvitation(path string) (*invitation, []byte, error) {
	cfg, err := config.PeekHub(path)
	if err != nil {
		return nil, nil, err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	return &invitation{Hub: cfg.Hub, received: cfg.ReceivedSubjects()}, content, nil
}

func writeInvitation(path string, invitation *invitation) error {
	if err := checkReplaceable(path, invitation.Site); err != nil {
		return err
	}
	return invitationFile(path, invitation).write()
}

func invitationFile(path string, invitation *invitation) file {
	text := invitationTitle(invitation.Site) + "# It has a password. Do not edit it, because the next invitation replaces it.\n" +
		subjectsComment(invitation.received) + "[hub]\n" + tableOf(*invitation.Hub)
	return file{path: path, content: []byte(text), mode: private}
}
