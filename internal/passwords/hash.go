package passwords

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

const (
	// quickRounds of PBKDF2 cost less than a TLS handshake, so they need no queue. Mosquitto 2.0 uses 101.
	quickRounds = 200
	// A hash beyond these bounds would block the queue for minutes, or exhaust the memory.
	maxRounds       = 10_000_000
	maxArgon2KiB    = 1 << 20
	maxArgon2Passes = 100
)

// Hash is a stored password. The zero value matches no password.
type Hash struct {
	text    string
	isQuick bool
	matches func(password []byte) bool
}

// Parse reads a hash. It hashes nothing, and its errors do not quote the text, which may be a plain password.
//
//	$2a$, $2b$, $2x$, $2y$                bcrypt
//	$6$SALT$SUM                           SHA-512 of the password and the salt, which is not crypt(3)
//	$7$ROUNDS$SALT$SUM                    PBKDF2 with SHA-512
//	$argon2id$v=19$m=M,t=T,p=P$SALT$SUM   Argon2id
func Parse(text string) (Hash, error) {
	fields := strings.Split(text, "$")
	if len(fields) < 4 || fields[0] != "" {
		return Hash{}, errors.New("the password is not hashed, or its hash is incomplete")
	}
	switch kind, rest := fields[1], fields[2:]; kind {
	case "2a", "2b", "2x", "2y":
		return parseBcrypt(text)
	case "6":
		return parseSHA512(text, rest)
	case "7":
		return parsePBKDF2(text, rest)
	case "argon2id":
		return parseArgon2(text, rest)
	}
	return Hash{}, errors.New("the kind of hash is unknown; it must be $6$, $7$, $argon2id$ or bcrypt")
}

func parseBcrypt(text string) (Hash, error) {
	if _, err := bcrypt.Cost([]byte(text)); err != nil {
		return Hash{}, errors.New("the bcrypt hash is incomplete, or has a wrong cost")
	}
	return Hash{text: text, matches: func(password []byte) bool {
		return bcrypt.CompareHashAndPassword([]byte(text), password) == nil
	}}, nil
}

func parseSHA512(text string, fields []string) (Hash, error) {
	salt, sum := saltAndSum(base64.StdEncoding, fields)
	if len(sum) != sha512.Size {
		return Hash{}, errors.New("the hash is not $6$SALT$SUM as mosquitto_passwd writes it")
	}
	return Hash{text: text, isQuick: true, matches: func(password []byte) bool {
		offered := sha512.Sum512(slices.Concat(password, salt))
		return equal(offered[:], sum)
	}}, nil
}

func parsePBKDF2(text string, fields []string) (Hash, error) {
	rounds, err := strconv.Atoi(fields[0])
	salt, sum := saltAndSum(base64.StdEncoding, fields[1:])
	if err != nil || len(sum) != sha512.Size {
		return Hash{}, errors.New("the hash is not $7$ROUNDS$SALT$SUM as mosquitto_passwd writes it")
	}
	if rounds < 1 || rounds > maxRounds {
		return Hash{}, fmt.Errorf("the hash has %d rounds, and must have 1 to %d", rounds, maxRounds)
	}
	return Hash{text: text, isQuick: rounds <= quickRounds, matches: func(password []byte) bool {
		offered, err := pbkdf2.Key(sha512.New, string(password), salt, rounds, len(sum))
		return err == nil && equal(offered, sum)
	}}, nil
}

func parseArgon2(text string, fields []string) (Hash, error) {
	const minSumBytes = 16
	var memoryKiB, passes uint32
	var lanes uint8
	_, err := fmt.Sscanf(fields[1], "m=%d,t=%d,p=%d\n", &memoryKiB, &passes, &lanes)
	salt, sum := saltAndSum(base64.RawStdEncoding, fields[2:])
	if err != nil || fields[0] != "v=19" || passes == 0 || lanes == 0 || len(sum) < minSumBytes {
		return Hash{}, errors.New("the hash is not $argon2id$v=19$m=M,t=T,p=P$SALT$SUM as mosquitto_passwd writes it")
	}
	if memoryKiB > maxArgon2KiB || passes > maxArgon2Passes {
		return Hash{}, fmt.Errorf("the hash has m=%d,t=%d, and the limits are m=%d,t=%d", memoryKiB, passes, maxArgon2KiB, maxArgon2Passes)
	}
	return Hash{text: text, matches: func(password []byte) bool {
		return equal(argon2.IDKey(password, salt, passes, memoryKiB, lanes, uint32(len(sum))), sum)
	}}, nil
}

// saltAndSum decodes the last two fields of a hash. It returns nil if they are malformed.
func saltAndSum(encoding *base64.Encoding, fields []string) (salt, sum []byte) {
	if len(fields) != 2 {
		return nil, nil
	}
	salt, saltErr := encoding.DecodeString(fields[0])
	sum, sumErr := encoding.DecodeString(fields[1])
	if saltErr != nil || sumErr != nil {
		return nil, nil
	}
	return salt, sum
}

func equal(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }

// Equal reports whether both hashes have the same text.
func (h Hash) Equal(other Hash) bool { return h.text == other.text }
