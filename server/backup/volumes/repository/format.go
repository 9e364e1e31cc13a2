package repository

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	//lint:ignore SA1019 restic's format prescribes Poly1305-AES, which no other package offers.
	"golang.org/x/crypto/poly1305"
	"golang.org/x/crypto/scrypt"
)

// This file has the formats of restic's key files and of its config, as https://restic.readthedocs.io/en/stable/100_references.html
// describes them. Holt writes both itself, because restic always tunes scrypt to take half a second, which each run then pays.
// A password here has 256 random bits, so stretching it adds nothing.

const (
	// The lowest cost that restic accepts for scrypt.
	scryptN = 2
	scryptR = 1
	scryptP = 1
	// maxScryptMemory bounds N*r and maxScryptWork bounds N*r*p, so that a damaged file cannot exhaust a server. restic stays
	// below a quarter of the memory, which is 256 MiB.
	maxScryptMemory = 1 << 21
	maxScryptWork   = 1 << 27

	saltSize         = 64
	polynomialDegree = 53
)

var errMalformedKey = errors.New("it is not a valid key file")

// cipherKey is a key for AES-256-CTR with Poly1305-AES. A repository's master key is one, and so is the key that scrypt derives.
type cipherKey struct {
	MAC struct {
		K []byte `json:"k"`
		R []byte `json:"r"`
	} `json:"mac"`
	Encrypt []byte `json:"encrypt"`
}

const cipherKeySize = 64

func cipherKeyFrom(material []byte) cipherKey {
	key := cipherKey{Encrypt: material[:32]}
	key.MAC.K = material[32:48]
	key.MAC.R = material[48:]
	return key
}

func (k cipherKey) isValid() bool {
	return len(k.Encrypt) == 32 && len(k.MAC.K) == 16 && len(k.MAC.R) == 16
}

func (k cipherKey) seal(plaintext []byte) []byte {
	nonce := randomBytes(aes.BlockSize)
	ciphertext := k.xor(nonce, plaintext)
	return slices.Concat(nonce, ciphertext, k.tag(nonce, ciphertext))
}

// open is false if another key has sealed the message, or if it is damaged.
func (k cipherKey) open(sealed []byte) (plaintext []byte, ok bool) {
	end := len(sealed) - poly1305.TagSize
	if end < aes.BlockSize {
		return nil, false
	}
	nonce := sealed[:aes.BlockSize]
	ciphertext := sealed[aes.BlockSize:end]
	if !hmac.Equal(sealed[end:], k.tag(nonce, ciphertext)) {
		return nil, false
	}
	return k.xor(nonce, ciphertext), true
}

func (k cipherKey) xor(nonce, in []byte) []byte {
	block, _ := aes.NewCipher(k.Encrypt) // a valid key has the right size
	out := make([]byte, len(in))
	cipher.NewCTR(block, nonce).XORKeyStream(out, in)
	return out
}

func (k cipherKey) tag(nonce, ciphertext []byte) []byte {
	block, _ := aes.NewCipher(k.MAC.K) // a valid key has the right size
	var oneTimeKey [32]byte
	copy(oneTimeKey[:16], k.MAC.R)
	block.Encrypt(oneTimeKey[16:], nonce)
	var tag [poly1305.TagSize]byte
	poly1305.Sum(&tag, ciphertext, &oneTimeKey)
	return tag[:]
}

// keyFile holds a repository's master key, encrypted with a password.
type keyFile struct {
	Created  time.Time `json:"created"`
	Username string    `json:"username"`
	Hostname string    `json:"hostname"`
	KDF      string    `json:"kdf"`
	N        int64     `json:"N"`
	R        int64     `json:"r"`
	P        int64     `json:"p"`
	Salt     []byte    `json:"salt"`
	Data     []byte    `json:"data"`
}

// NewKey is a key file that has not been stored yet.
type NewKey struct {
	Name    string
	content []byte
}

func newKey(master cipherKey, password string) (NewKey, error) {
	f := keyFile{Created: time.Now().UTC(), Username: "holt", KDF: "scrypt", N: scryptN, R: scryptR, P: scryptP, Salt: randomBytes(saltSize)}
	derived, err := f.derive(password)
	if err != nil {
		return NewKey{}, err
	}
	plaintext, err := json.Marshal(master)
	if err != nil {
		return NewKey{}, err
	}
	f.Data = derived.seal(plaintext)
	content, err := json.Marshal(f)
	return NewKey{Name: nameOf(content), content: content}, err
}

func parseKeyFile(name string, content []byte) (keyFile, error) {
	var f keyFile
	if nameOf(content) != name || json.Unmarshal(content, &f) != nil || f.KDF != "scrypt" || min(f.N, f.R, f.P) < 1 {
		return keyFile{}, errMalformedKey
	}
	if f.N > maxScryptMemory/f.R || f.P > maxScryptMemory/f.R || f.P > maxScryptWork/(f.N*f.R) {
		return keyFile{}, errMalformedKey
	}
	return f, nil
}

func (f keyFile) derive(password string) (cipherKey, error) {
	material, err := scrypt.Key([]byte(password), f.Salt, int(f.N), int(f.R), int(f.P), cipherKeySize)
	if err != nil {
		return cipherKey{}, errMalformedKey
	}
	return cipherKeyFrom(material), nil
}

// masterKey fails with ErrNoKey if the file belongs to another password.
func (f keyFile) masterKey(password string) (cipherKey, error) {
	derived, err := f.derive(password)
	if err != nil {
		return cipherKey{}, err
	}
	plaintext, ok := derived.open(f.Data)
	if !ok {
		return cipherKey{}, ErrNoKey
	}
	var master cipherKey
	if json.Unmarshal(plaintext, &master) != nil || !master.isValid() {
		return cipherKey{}, errMalformedKey
	}
	return master, nil
}

// newConfig returns the encrypted config of a new repository of version 2, which needs restic 0.14.
func newConfig(master cipherKey) ([]byte, error) {
	plaintext, err := json.Marshal(map[string]any{
		"version":            2,
		"id":                 hex.EncodeToString(randomBytes(sha256.Size)),
		"chunker_polynomial": strconv.FormatUint(randomPolynomial(), 16),
	})
	return master.seal(plaintext), err
}

// randomPolynomial returns an irreducible polynomial over GF(2), with which restic splits files. Because its degree n is a
// prime, it is irreducible exactly if x^(2^n) equals x modulo the polynomial.
func randomPolynomial() uint64 {
	const x = 0b10
	for {
		candidate := binary.LittleEndian.Uint64(randomBytes(8))%(1<<polynomialDegree) | 1<<polynomialDegree | 1
		power := uint64(x)
		for range polynomialDegree {
			power = squareModulo(power, candidate)
		}
		if power == x {
			return candidate
		}
	}
}

func squareModulo(polynomial, modulus uint64) (square uint64) {
	for bit := polynomialDegree - 1; bit >= 0; bit-- {
		square <<= 1
		if square>>polynomialDegree == 1 {
			square ^= modulus
		}
		if polynomial>>bit&1 == 1 {
			square ^= polynomial
		}
	}
	return square
}

// nameOf returns the name that restic gives a file with this content.
func nameOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

func randomBytes(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}
