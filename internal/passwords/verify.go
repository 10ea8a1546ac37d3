package passwords

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"runtime"
	"sync"
)

// The errors of Verify. Only ErrWrong says something about the password.
var (
	ErrWrong  = errors.New("the password is wrong")
	ErrBusy   = errors.New("too many logins are waiting for the check of their passwords")
	ErrHungUp = errors.New("the client hung up while it waited for the check of its password")
)

// maxRemembered bounds the remembered hashes. Only the operator adds hashes, but reloads leave old ones behind.
const maxRemembered = 200_000

// shared counts the processors before a node raises GOMAXPROCS for its blocked threads.
var shared = newVerifier(min(runtime.GOMAXPROCS(0), runtime.NumCPU()))

// Verify returns nil if the password matches the hash. It may wait for long, and is safe for concurrent use.
func Verify(hash Hash, password []byte, from Caller) error {
	return shared.verify(hash, password, from)
}

// verifier remembers the results of the hashes that its queue has run.
type verifier struct {
	queue *queue
	key   []byte

	mu      sync.Mutex
	results map[string]digests // by the text of the hash
}

// digests stand for the passwords that were offered for one hash. Each is nil until there is such a password.
type digests struct{ right, lastWrong []byte }

func newVerifier(processors int) *verifier {
	return &verifier{queue: newQueue(processors), key: []byte(rand.Text()), results: map[string]digests{}}
}

func (v *verifier) verify(hash Hash, password []byte, from Caller) error {
	if hash.matches == nil {
		return ErrWrong
	}
	mac := hmac.New(sha256.New, v.key)
	mac.Write([]byte(hash.text))
	mac.Write(password)
	digest := mac.Sum(nil)

	isRight, isKnown := v.recall(hash, digest)
	compare := func() {
		// Many devices may share a login, and one of them may have been ahead in the queue.
		isRight, isKnown = v.recall(hash, digest)
		if !isKnown {
			isRight = hash.matches(password)
			v.remember(hash, digest, isRight)
		}
	}
	var err error
	switch {
	case isKnown:
	case hash.isQuick:
		compare()
	default:
		err = v.queue.run(from, compare)
	}
	if err == nil && !isRight {
		return ErrWrong
	}
	return err
}

func (v *verifier) recall(hash Hash, digest []byte) (isRight, isKnown bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.results[hash.text]
	isRight = equal(digest, known.right)
	return isRight, isRight || equal(digest, known.lastWrong)
}

func (v *verifier) remember(hash Hash, digest []byte, isRight bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	known, exists := v.results[hash.text]
	if !exists && len(v.results) >= maxRemembered {
		for arbitrary := range v.results {
			delete(v.results, arbitrary)
			break
		}
	}
	if isRight {
		known.right = digest
	} else {
		known.lastWrong = digest
	}
	v.results[hash.text] = known
}
