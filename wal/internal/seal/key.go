package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"sync"

	"golang.org/x/crypto/chacha20poly1305"
	"golang.org/x/sys/cpu"

	"holdfast/wal/internal/layout"
)

// Cipher is the AEAD of a box.
type Cipher byte

// The ciphers. Both have keys of 256 bits.
const (
	AESGCM           Cipher = 1
	ChaCha20Poly1305 Cipher = 2
)

// Fastest returns the cipher that suits this processor. AES-GCM is the faster one with instructions
// for it. Without them, as on a Raspberry Pi 4, it is far slower and leaks through its timing.
func Fastest() Cipher {
	if cpu.X86.HasAES && cpu.X86.HasPCLMULQDQ || cpu.ARM64.HasAES && cpu.ARM64.HasPMULL {
		return AESGCM
	}
	return ChaCha20Poly1305
}

const (
	labelBytes = 12 // the cipher and the salt
	nonceBytes = 12
	tagBytes   = 16
	// Overhead is how much longer a box is than its plaintext.
	Overhead = labelBytes + nonceBytes + tagBytes

	// maxSealedBytes per subkey allow 2^30 boxes at most, so random nonces do not repeat.
	maxSealedBytes = 32 << 30
	// maxSubkeys bounds the subkeys that a Key remembers.
	maxSubkeys = 256
)

// ErrAuthentication says that a box was not sealed with this key for this position.
var ErrAuthentication = errors.New("authentication failed: the bytes were changed after they were encrypted")

type label [labelBytes]byte

// Key seals and opens boxes. Any goroutine may use it.
type Key struct {
	id     layout.KeyID
	root   []byte
	cipher Cipher

	mu      sync.Mutex
	sealing label // of new boxes
	left    int64 // bytes that may still be sealed under it
	subkeys map[label]cipher.AEAD
}

// NewKey derives a key from a secret. It seals with the given cipher, and opens boxes of every cipher.
// It fails only if the program's FIPS mode forbids the cipher.
func NewKey(secret []byte, with Cipher) (*Key, error) {
	root, err := hkdf.Extract(sha256.New, secret, []byte("holdfast store key"))
	if err != nil {
		return nil, err
	}
	k := &Key{root: root, cipher: with, subkeys: map[label]cipher.AEAD{}}
	id, err := hkdf.Expand(sha256.New, root, "key ID", len(k.id))
	if err == nil {
		k.id = layout.KeyID(id)
		_, err = k.subkey(label{byte(with)})
	}
	return k, err
}

// ID names the key without revealing it. It is zero for a nil key.
func (k *Key) ID() layout.KeyID {
	if k == nil {
		return layout.KeyID{}
	}
	return k.id
}

// subkey is called with the lock held.
func (k *Key) subkey(l label) (aead cipher.AEAD, err error) {
	if aead = k.subkeys[l]; aead != nil {
		return aead, nil
	}
	secret, err := hkdf.Expand(sha256.New, k.root, "subkey "+string(l[:]), 32)
	if err != nil {
		return nil, err
	}
	switch Cipher(l[0]) {
	case AESGCM:
		block, _ := aes.NewCipher(secret) // fails only for another length
		aead, err = cipher.NewGCM(block)
	case ChaCha20Poly1305:
		aead, err = chacha20poly1305.New(secret)
	default:
		err = ErrAuthentication
	}
	if err != nil {
		return nil, err
	}
	if len(k.subkeys) == maxSubkeys {
		clear(k.subkeys)
	}
	k.subkeys[l] = aead
	return aead, nil
}

// sealer seals a row of boxes under one subkey. Their nonces count up from a random one.
type sealer struct {
	aead  cipher.AEAD
	label label
	nonce [nonceBytes]byte
}

// sealer prepares for boxes of so many bytes in all.
func (k *Key) sealer(bytes int) (s sealer) {
	rand.Read(s.nonce[:]) // never fails
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.left -= int64(bytes); k.left < 0 {
		k.sealing, k.left = label{byte(k.cipher)}, maxSealedBytes
		rand.Read(k.sealing[1:])
	}
	s.label = k.sealing
	s.aead, _ = k.subkey(s.label) // NewKey has tried the cipher
	return s
}

// seal appends a box to dst.
func (s *sealer) seal(dst, plain, position []byte) []byte {
	dst = append(append(dst, s.label[:]...), s.nonce[:]...)
	for i := range s.nonce {
		if s.nonce[i]++; s.nonce[i] != 0 {
			break
		}
	}
	return s.aead.Seal(dst, dst[len(dst)-nonceBytes:], plain, position)
}

// open appends the plaintext of a box to dst. The free capacity of dst must not overlap the box,
// unless it begins exactly at the ciphertext.
func (k *Key) open(dst, box, position []byte) ([]byte, error) {
	if len(box) < Overhead {
		return nil, ErrAuthentication
	}
	k.mu.Lock()
	aead, err := k.subkey(label(box))
	k.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if dst, err = aead.Open(dst, box[labelBytes:labelBytes+nonceBytes], box[labelBytes+nonceBytes:], position); err != nil {
		return nil, ErrAuthentication
	}
	return dst, nil
}
