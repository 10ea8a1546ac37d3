package site

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/host/sitepath"
	"holdfast/node/config"
)

// The authority is replaced in three steps: AddAuthority, SwitchAuthority and FinishAuthority. None needs the old key.
// Each takes effect with its write of ca.pem, and the next plan renews the certificates and the invitations. The rule:
// a client that has the ca.pem of the first step accepts every member before, during and after the replacement.

// authorityFiles are ca.pem and ca.key, for a step to edit.
type authorityFiles struct {
	trust
	certificates, keys pemFile
}

func (s *Site) readAuthorityFiles() (f authorityFiles, err error) {
	if !s.Secure {
		return f, fmt.Errorf("%s has no authority, because it is not from `holdfast init --secure`", s.Dir)
	}
	f.trust, err = s.readTrust()
	if err != nil {
		return f, fmt.Errorf("%w; copy %s from a machine or a client", err, AuthorityFile)
	}
	f.keys, err = readPEM(s.authorityKey())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	f.certificates, err = readPEM(s.path(AuthorityFile))
	return f, err
}

func (s *Site) trustFile(certificates pemFile) file {
	return file{path: s.path(AuthorityFile), content: certificates.bytes(), mode: public}
}

func (s *Site) keyFile(keys pemFile) file {
	return file{path: s.authorityKey(), content: keys.bytes(), mode: private}
}

// AddAuthority appends a new authority to ca.pem, and returns its name. It drops an earlier new authority whose key is lost.
// With an unknown algorithm, the new key is of the same kind as the old one.
func (s *Site) AddAuthority(now time.Time, algorithm x509.PublicKeyAlgorithm) (name string, err error) {
	f, err := s.readAuthorityFiles()
	if err != nil {
		return "", err
	}
	if f.successor != nil {
		if _, err := s.withKey(f.successor); err == nil {
			return "", fmt.Errorf("%s has a new authority already; when all clients have that file, run `holdfast authority switch`", s.path(AuthorityFile))
		}
		_, f.certificates = f.certificates.split(f.successor)
	}
	template := s.authorityTemplate(now)
	template.Subject.CommonName += " " + now.Format(time.DateOnly) // a browser lists its authorities by this name
	template.Subject.SerialNumber = keyID(f.signer)
	key, certificate, err := certify(nil, template, cmp.Or(algorithm, f.signer.PublicKeyAlgorithm))
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(s.path(AuthorityDir), 0o700); err != nil {
		return "", err
	}
	keys, certificates := append(f.keys, pemEntry{text: string(key)}), append(f.certificates, pemEntry{text: string(certificate)})
	return template.Subject.CommonName, writeAll([]file{s.keyFile(keys), s.trustFile(certificates)})
}

// SwitchAuthority makes the new authority the one that signs, and returns its name. It calls accept, which may refuse
// the step, after its own checks and before it writes.
func (s *Site) SwitchAuthority(accept func() error) (name string, err error) {
	f, err := s.readAuthorityFiles()
	switch {
	case err != nil:
		return "", err
	case f.successor == nil && len(f.retired) > 0:
		return "", errors.New("the new authority signs already; deploy, and then run `holdfast authority finish`")
	case f.successor == nil:
		return "", fmt.Errorf("%s has no new authority; begin with `holdfast authority add`", s.path(AuthorityFile))
	}
	if _, err := s.withKey(f.successor); err != nil {
		return "", fmt.Errorf("%w; copy the key there, or begin again with `holdfast authority add`", err)
	}
	if err := accept(); err != nil {
		return "", err
	}
	// The keys follow the order of the certificates, because other programs read only the first of each file.
	return f.successor.Subject.CommonName, writeAll([]file{s.trustFile(slices.Concat(f.certificates.split(f.successor))), s.keyFile(slices.Concat(f.keys.split(f.successor)))})
}

// FinishAuthority removes the replaced authority and its key, and returns its name. It calls accept like SwitchAuthority.
func (s *Site) FinishAuthority(accept func() error) (name string, err error) {
	f, err := s.readAuthorityFiles()
	switch {
	case err != nil:
		return "", err
	case len(f.retired) == 0 && f.successor != nil:
		return "", errors.New("the old authority still signs; when all clients have the new one, run `holdfast authority switch`")
	case len(f.retired) == 0:
		return "", fmt.Errorf("%s has no replaced authority; begin with `holdfast authority add`", s.path(AuthorityFile))
	}
	if err := s.checkUnused(f.retired); err != nil {
		return "", err
	}
	if err := accept(); err != nil {
		return "", err
	}
	_, certificates := f.certificates.split(f.retired...)
	files := []file{s.trustFile(certificates)}
	if old, keys := f.keys.split(f.retired...); len(old) > 0 {
		files = append(files, s.keyFile(keys))
	}
	return f.retired[0].Subject.CommonName, writeAll(files)
}

// checkUnused returns an error if a member or its machine may still have a certificate from one of the authorities.
func (s *Site) checkUnused(authorities []*x509.Certificate) error {
	for _, m := range s.Members {
		own, err := s.settingsOf(m)
		if err != nil {
			return err
		}
		chain, _ := readCertificates(own.certFile) // it may exist only on the machine
		old := signedBy(chain, authorities...)
		switch {
		case old && own.ownsCertFile:
			return fmt.Errorf("member %s still has a certificate from the old authority; run `holdfast deploy` first", m.Name)
		case old:
			return fmt.Errorf("your own certificate %s is from the old authority; replace it, and run `holdfast deploy` first", own.certFile)
		case own.ownsCertFile && m.awaitsCertificate():
			return fmt.Errorf("the machine of member %s may still have a certificate from the old authority; run `holdfast deploy` first, "+
				"or delete %s if you copy the files by hand", m.Name, m.path(plan.RecordName))
		}
	}
	return nil
}

// awaitsCertificate reports whether the member has a deployment record that does not prove its present certificate.
func (m Member) awaitsCertificate() bool {
	text, err := os.ReadFile(m.path(plan.RecordName))
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	// A file that cannot be read proves nothing.
	var record plan.Record
	_ = json.Unmarshal(text, &record)
	certificate, _ := os.ReadFile(m.path(CertFile))
	return !slices.Equal(record.Files[plan.ConfigDirectory+CertFile], []string{plan.NewFile(certificate, 0).Hash})
}

// PlanInvitations gives the authorities of ca.pem to the invitations that were written before a step of a replacement.
// It leaves those alone that have other authorities.
func (s *Site) PlanInvitations() (steps []Step) {
	t, _ := s.readTrust() // the members' certificates report an error
	var current string
	for _, authority := range t.all {
		current += string(encodeCertificate(authority.Raw))
	}
	replacement := t.replacement()
	entries, _ := os.ReadDir(s.path(InvitationsDir)) // only a hub has it
	for _, entry := range entries {
		path := s.path(InvitationsDir, entry.Name())
		if len(replacement.Current) == 0 || filepath.Ext(path) != ".toml" {
			continue
		}
		invitation, _, err := readInvitation(path)
		if err != nil || strings.TrimSpace(invitation.Authority) == strings.TrimSpace(current) || checkReplaceable(path, invitation.Site) != nil {
			continue
		}
		if replacement.Concern(trustedBy(invitation.Hub)) {
			invitation.Authority = current
			text := fmt.Sprintf("write the authorities of %s into %s, which the site %s needs", AuthorityFile, path, invitation.Site)
			steps = append(steps, Step{Text: text, files: []file{invitationFile(path, invitation)}})
		}
	}
	return steps
}

// CheckInvitation returns an error if a member of the site has an invitation with other authorities than the hub that
// has the directory hubDir.
func (s *Site) CheckInvitation(hubDir string) error {
	wanted := ReadAuthorities(hubDir)
	if len(wanted.Current) == 0 {
		return nil
	}
	for _, m := range s.Members {
		cfg, err := config.Peek(m.ConfigFile())
		if err != nil || cfg.Hub == nil { // a new member has no configuration yet
			continue
		}
		if reason := wanted.Outdated(trustedBy(cfg.Hub)); reason != "" {
			own := slices.IndexFunc(cfg.Files(), func(path string) bool { return checkReplaceable(path, cfg.Hub.Site) == nil })
			target := "the site's file with the [hub] table"
			if own >= 0 {
				target = cfg.Files()[own]
			}
			return fmt.Errorf("outdated invitation: copy %s to %s, because %s", filepath.Join(hubDir, InvitationsDir, cfg.Hub.Site+".toml"), target, reason)
		}
	}
	return nil
}

// Invited returns the account of each site that this hub has invited, by the site's name. An account may be "".
func (s *Site) Invited() (map[string]string, error) {
	cfg, err := config.Peek(s.path(SharedFile))
	if err != nil {
		return nil, err
	}
	accounts := map[string]string{}
	for _, invited := range cfg.Sites {
		accounts[invited.Name] = invited.Account
	}
	return accounts, nil
}

// MissingInvitations returns the paths of the invitations that this hub has written, and that its directory lacks.
func (s *Site) MissingInvitations() (paths []string, err error) {
	invited, err := s.Invited()
	for _, name := range slices.Sorted(maps.Keys(invited)) {
		if path := s.path(InvitationsDir, name+".toml"); !sitepath.Exists(path) {
			paths = append(paths, path)
		}
	}
	return paths, err
}
