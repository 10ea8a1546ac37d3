package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"

	"holdfast/internal/host/usertext"
)

// An encrypted backup is a plain one inside a file of age (https://age-encryption.org/v1), so the
// program age decrypts it too. The command encrypts it, after it has checked each block.
const ageMagic = "age-encryption.org/"

// PlainPath is Path with the consent that a node with an encrypted store or with recipients asks for: the response is
// not encrypted, and the reader either encrypts it or wants it so.
const PlainPath = Path + "?plain=true"

// RequireConsent makes a handler refuse every request but that for PlainPath. The reason is a clause about the node.
func RequireConsent(handler http.Handler, reason string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("plain") != "true" {
			http.Error(w, reason+", and the backup would not be encrypted: encrypt it with --recipient, --recipients-file "+
				"or a --config that has backup_recipients_file, or ask for a readable one with --plain (GET "+PlainPath+")", http.StatusForbidden)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

// Recipients are the public keys for which a backup is encrypted.
type Recipients []age.Recipient

// The keys of a plugin have its name before the last 1, which their data never contains. Only the
// program age runs plugins.
var (
	namedRecipient = regexp.MustCompile(`(?m)^age1[\w+.-]{1,20}1`)
	pluginIdentity = regexp.MustCompile(`(?m)^AGE-PLUGIN-`)
)

// postQuantumPrefix looks like that of a plugin, but belongs to age-keygen -pq.
const postQuantumPrefix = "age1pq1"

// ParseRecipients parses public keys, and those in a file, unless its path is empty.
func ParseRecipients(keys []string, path string) (all Recipients, err error) {
	parse := func(source, text string) error {
		if strings.Contains(strings.ToUpper(text), "AGE-SECRET-KEY-") {
			return fmt.Errorf("%s has a secret key, which must not be on this machine; give its public key, which `age-keygen -y FILE` prints", source)
		}
		const remedy = "Holdfast runs no plugins; use a public key of age-keygen, or pipe `holdfast backup --plain --file -` into the program age"
		if pluginIdentity.MatchString(text) {
			return fmt.Errorf("%s has a secret key of a plugin, which must not be on this machine; %s", source, remedy)
		}
		for _, prefix := range namedRecipient.FindAllString(text, -1) {
			if prefix != postQuantumPrefix {
				return fmt.Errorf("%s has the key %s..., which is for a plugin of age; %s", source, prefix, remedy)
			}
		}
		//lint:ignore SA1019 released sites have X25519 keys, and every version of age reads them
		parsed, err := age.ParseRecipients(strings.NewReader(text))
		if err != nil {
			return fmt.Errorf("%s: %w; a recipient is a public key of age-keygen, and begins with age1", source, err)
		}
		all = append(all, parsed...)
		return nil
	}
	for _, key := range keys {
		if err := parse(fmt.Sprintf("recipient %d", len(all)+1), strings.TrimSpace(key)); err != nil {
			return nil, err
		}
	}
	if path != "" {
		text, err := readKeyFile(path)
		if err == nil {
			err = parse(path, text)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(all) > 0 { // not all kinds of keys go together
		_, err = age.Encrypt(io.Discard, all...)
	}
	return all, err
}

// maxKeyFileBytes has room for hundreds of post-quantum keys.
const maxKeyFileBytes = 1 << 20

func readKeyFile(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxKeyFileBytes+1))
	if len(text) > maxKeyFileBytes {
		err = fmt.Errorf("%s has more than %d bytes, so it is no file of keys", path, maxKeyFileBytes)
	}
	return usertext.Decode(text), err
}

// Encrypt passes what fill writes on to w, encrypted if there are recipients. After an error, w lacks
// the end of the encrypted file.
func (r Recipients) Encrypt(w io.Writer, fill func(io.Writer) error) error {
	if len(r) == 0 {
		return fill(w)
	}
	encrypted, err := age.Encrypt(w, r...)
	if err == nil {
		err = fill(encrypted)
	}
	if err != nil {
		return err
	}
	return encrypted.Close()
}

// Fingerprint identifies the set of keys, in any order. It is empty without recipients.
func (r Recipients) Fingerprint() string {
	if len(r) == 0 {
		return ""
	}
	var keys []string
	for _, recipient := range r {
		keys = append(keys, fmt.Sprint(recipient)) // every kind of age-keygen prints its public key
	}
	slices.Sort(keys)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(slices.Compact(keys), " "))))
}

// Identities are the secret keys that may open an encrypted backup.
type Identities []age.Identity

// ReadIdentities reads a file of age-keygen. An empty path gives none.
func ReadIdentities(path string) (Identities, error) {
	if path == "" {
		return nil, nil
	}
	text, err := readKeyFile(path)
	if err != nil {
		return nil, err
	}
	if pluginIdentity.MatchString(text) {
		return nil, fmt.Errorf("%s has a key for a plugin of age, and Holdfast runs no plugins; pipe the output of `age --decrypt` into `holdfast restore --file -`", path)
	}
	identities, err := age.ParseIdentities(strings.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w; it must be a file of age-keygen without a passphrase, with a line that begins with AGE-SECRET-KEY-", path, err)
	}
	return identities, nil
}

// IsEncrypted reports whether a file needs an identity.
func IsEncrypted(file []byte) bool { return bytes.HasPrefix(file, []byte(ageMagic)) }

// Decrypt returns the plain backup in a file, which may be encrypted or not.
func (ids Identities) Decrypt(file io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(file)
	switch start, err := buffered.Peek(len(ageMagic)); {
	case err != nil && err != io.EOF:
		return nil, err
	case string(start) != ageMagic:
		return buffered, nil
	case len(ids) == 0:
		return nil, errors.New("the backup is encrypted; name the file with its secret key with --identity")
	}
	plain, err := age.Decrypt(buffered, ids...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, errors.New("the backup is not encrypted for this identity, or its header is corrupt; give the secret key of one of its recipients")
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the backup: %w", err)
	}
	return decrypted{plain}, nil
}

// decrypted explains the errors of age's reader.
type decrypted struct{ plain io.Reader }

func (d decrypted) Read(p []byte) (int, error) {
	n, err := d.plain.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("the encrypted backup is truncated or corrupt, or cannot be read: %w", err)
	}
	return n, err
}
