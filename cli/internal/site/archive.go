package site

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"
)

// The files of an archive off the site.
const (
	RecipientsFile = "backup.recipients"
	IdentityFile   = AuthorityDir + "/backup.key" // opens the archive and the backups; no machine gets it
	s3KeysFile     = "s3.secret"
	s3CAFile       = "s3-ca.pem"
)

// DefaultArchiveDir is the archive that a RAM disk implies.
const DefaultArchiveDir = "/var/lib/holdfast-archive"

// Storage says where a new site keeps its data.
type Storage struct {
	RAMDisk  string   // its size, or ""
	Archives []string // at most one directory and one URL
	Bucket   Bucket
}

// Bucket has what an archive's URL needs.
type Bucket struct {
	KeysFile, CAFile string // are copied into the site's directory
	Endpoint, Region string
	PathStyle        bool
	Recipients       []string // of age; without any, the site gets a key of its own
}

// storage is a Storage that was checked.
type storage struct {
	Storage
	dir, url string
	files    map[string][]byte // that every machine gets, by name
	identity []byte            // the content of IdentityFile, or nil
}

// SetStorage gives the members a RAM disk, archives or both. Its errors name the flags of init.
func (l *Layout) SetStorage(wanted Storage) error {
	s := storage{Storage: wanted}
	for _, place := range wanted.Archives {
		kind := &s.dir
		if strings.Contains(place, "://") {
			kind = &s.url
		}
		if *kind != "" || place == "" {
			return errors.New("--archive takes one directory, one s3:// URL, or one of each")
		}
		*kind = place
	}
	if s.RAMDisk != "" && s.dir == "" {
		s.dir = DefaultArchiveDir
	}
	switch {
	case l.Local && s.RAMDisk != "":
		return errors.New("--ram-disk needs `holdfast deploy` to mount it, so give the members the addresses of their machines")
	case !l.Local && s.dir != "" && !filepath.IsAbs(s.dir):
		return fmt.Errorf("--archive %q is a directory on each member's machine, so it must begin with a slash", s.dir)
	}
	if err := s.readBucket(); err != nil {
		return err
	}
	for _, m := range l.Members {
		if err := CheckDirectoryName(m.Name); err != nil && s.identity != nil {
			return fmt.Errorf("member %q: %w", m.Name, err)
		}
	}
	l.storage = s
	return nil
}

func (s *storage) readBucket() error {
	b := s.Bucket
	described := b.KeysFile+b.CAFile+b.Endpoint+b.Region != "" || b.PathStyle || len(b.Recipients) > 0
	switch {
	case s.url == "" && described:
		return errors.New("--recipient and the flags --s3-... need --archive s3://BUCKET/PREFIX")
	case s.url == "":
		return nil
	case b.KeysFile == "":
		return errors.New("an archive in a bucket needs --s3-keys FILE, with the lines aws_access_key_id = KEY and aws_secret_access_key = SECRET")
	}
	keys, err := os.ReadFile(b.KeysFile)
	if err != nil {
		return fmt.Errorf("--s3-keys: %w", err)
	}
	s.files = map[string][]byte{s3KeysFile: keys}
	if b.CAFile != "" {
		s.files[s3CAFile], err = os.ReadFile(b.CAFile)
		if err != nil {
			return fmt.Errorf("--s3-ca: %w", err)
		}
	}
	return s.chooseRecipients()
}

func (s *storage) chooseRecipients() error {
	recipients := strings.Join(s.Bucket.Recipients, "\n")
	if len(s.Bucket.Recipients) == 0 {
		//lint:ignore SA1019 released sites have X25519 keys, and every version of age reads them
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			return err
		}
		recipients = identity.Recipient().String()
		s.identity = fmt.Appendf(nil, "# public key: %s\n%s\n", recipients, identity)
	}
	//lint:ignore SA1019 released sites have X25519 keys, and every version of age reads them
	if _, err := age.ParseRecipients(strings.NewReader(recipients)); err != nil { // the error may quote a secret key
		return errors.New("--recipient must be a public key of age-keygen, which begins with age1")
	}
	s.files[RecipientsFile] = []byte(recipients + "\n")
	return nil
}

// HasIdentity reports whether the site gets IdentityFile.
func (l *Layout) HasIdentity() bool { return l.storage.identity != nil }

// HasRAMDisk reports whether the members get a RAM disk.
func (l *Layout) HasRAMDisk() bool { return l.storage.RAMDisk != "" }

// ArchiveDir returns the directory of a member's own archive, or "". The members of a trial share one machine.
func (l *Layout) ArchiveDir(m Planned) string {
	if !l.Local || l.storage.dir == "" {
		return l.storage.dir
	}
	dir, _ := filepath.Abs(l.storage.dir)
	return filepath.Join(dir, m.Name)
}

// filesIn returns the files that the configuration in a directory names.
func (s *storage) filesIn(dir string) (files []file) {
	for name, content := range s.files {
		f := file{path: filepath.Join(dir, name), content: content, mode: public}
		if IsSecret(name) {
			f.mode = private
		}
		files = append(files, f)
	}
	return files
}

// topKeys returns the settings that stand before the first table.
func (s *storage) topKeys() (text string) {
	if s.RAMDisk != "" {
		text += "# holdfast deploy mounts a RAM disk of this size on the store.\nram_disk_mb = " + plainJSON(s.RAMDisk) + "\n"
	}
	if s.url != "" {
		text += "# The archive off the site and the nightly backups are encrypted for these keys.\nbackup_recipients_file = " + plainJSON(RecipientsFile) + "\n"
	}
	return text
}

// table returns [archive] with that directory, or "" if it would be empty.
func (s *storage) table(dir string) (text string) {
	add := func(applies bool, key string, value any) {
		if applies {
			text += key + " = " + plainJSON(value) + "\n"
		}
	}
	add(dir != "", "dir", dir)
	add(s.url != "", "url", s.url)
	add(s.url != "", "credentials_file", s3KeysFile)
	add(s.Bucket.Endpoint != "", "endpoint", s.Bucket.Endpoint)
	add(s.Bucket.Region != "", "region", s.Bucket.Region)
	add(s.Bucket.CAFile != "", "ca", s3CAFile)
	add(s.Bucket.PathStyle, "path_style", true)
	if text == "" {
		return ""
	}
	return "\n[archive]\n" + text
}

// sharedArchive returns the table [archive] of site.toml, and ownArchive that of a member who includes it.
func (l *Layout) sharedArchive() string {
	if l.Local {
		return l.storage.table("")
	}
	return l.storage.table(l.storage.dir)
}

func (l *Layout) ownArchive(m Planned) string {
	if !l.Local {
		return ""
	}
	return new(storage).table(l.ArchiveDir(m))
}
