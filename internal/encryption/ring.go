package encryption

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	secretSize = 32
	idSize     = 8
	// maxKeys limits the work that a damaged or malicious ring can cause. A rotation only needs two keys at a time.
	maxKeys = 64
)

var (
	// ErrUnknownKey means that the data was sealed with a key that is not in the ring. The error includes the key's ID.
	ErrUnknownKey = errors.New("the key ring does not contain the key")
	// ErrTampered means that the data was changed after it was sealed, or was sealed for another context.
	ErrTampered = errors.New("the encrypted data is damaged or was encrypted for a different purpose")
	// ErrInvalid means that a ring cannot be parsed, or that a change would make it invalid.
	ErrInvalid = errors.New("the key ring is not valid")
)

// Key is one key of a ring.
type Key struct {
	// ID identifies the key. It is derived from the secret, but does not reveal it.
	ID      string
	Secret  [secretSize]byte
	Created time.Time
}

// String keeps the secret out of logs.
func (k Key) String() string { return "key " + k.ID }

// GoString implements fmt.GoStringer, for the same reason.
func (k Key) GoString() string { return k.String() }

// newKey returns the key with the given secret, and derives its ID.
func newKey(secret [secretSize]byte, created time.Time) (Key, error) {
	id, err := hkdf.Key(sha256.New, secret[:], nil, "holt seal: key id", idSize)
	return Key{ID: hex.EncodeToString(id), Secret: secret, Created: created.UTC().Truncate(time.Second)}, err
}

// member is a key of a ring, ready for use.
type member struct {
	Key
	header   [idSize]byte // the ID as it appears in the header of sealed data
	messages *extended
}

func newMember(k Key) (member, error) {
	m := member{Key: k}
	if _, err := hex.Decode(m.header[:], []byte(k.ID)); err != nil {
		return member{}, err
	}
	secret, err := hkdf.Key(sha256.New, k.Secret[:], nil, "holt seal: messages", secretSize)
	if err != nil {
		return member{}, err
	}
	m.messages, err = newExtended(secret)
	return m, err
}

// Ring is an ordered set of keys. The first key, called the primary key, encrypts, and every key can decrypt. A Ring is
// immutable. The zero Ring has no keys.
type Ring struct{ members []member }

// NewRing creates a ring with one new key.
func NewRing(now time.Time) (Ring, error) { return Ring{}.Add(now) }

// Add returns the ring with a new primary key. The key's creation time is later than that of every other key, even if the
// clock has gone back.
func (r Ring) Add(now time.Time) (Ring, error) {
	for _, k := range r.Keys() {
		if next := k.Created.Add(time.Second); now.Before(next) {
			now = next
		}
	}
	var secret [secretSize]byte
	if _, err := rand.Read(secret[:]); err != nil {
		return Ring{}, err
	}
	k, err := newKey(secret, now)
	if err != nil {
		return Ring{}, err
	}
	return ringOf(append([]Key{k}, r.Keys()...))
}

// Drop returns the ring without a key. Data that was sealed with that key can then no longer be opened. The primary key
// cannot be dropped.
func (r Ring) Drop(id string) (Ring, error) {
	switch {
	case !r.Has(id):
		return Ring{}, fmt.Errorf("%w %s", ErrUnknownKey, id)
	case id == r.Primary():
		return Ring{}, fmt.Errorf("%w without its primary key %s: rotate to a new key before dropping this one", ErrInvalid, id)
	}
	rest := slices.Clone(r.members)
	return Ring{slices.DeleteFunc(rest, func(m member) bool { return m.ID == id })}, nil
}

// With returns the ring with the missing keys of other appended.
func (r Ring) With(other Ring) (Ring, error) {
	keys := r.Keys()
	for _, k := range other.Keys() {
		if !r.Has(k.ID) {
			keys = append(keys, k)
		}
	}
	return ringOf(keys)
}

// First returns the ring with the given keys moved to the front, in that order. It ignores unknown IDs.
func (r Ring) First(ids ...string) Ring {
	at := func(m member) int {
		if i := slices.Index(ids, m.ID); i >= 0 {
			return i
		}
		return len(ids)
	}
	out := slices.Clone(r.members)
	slices.SortStableFunc(out, func(a, b member) int { return at(a) - at(b) })
	return Ring{out}
}

// Only returns the ring reduced to the given keys. Their order does not change.
func (r Ring) Only(ids ...string) Ring {
	others := func(m member) bool { return !slices.Contains(ids, m.ID) }
	return Ring{slices.DeleteFunc(slices.Clone(r.members), others)}
}

// ringOf builds a ring from keys. The first becomes the primary key.
func ringOf(keys []Key) (Ring, error) {
	if len(keys) > maxKeys {
		return Ring{}, fmt.Errorf("%w: it has %d keys, and the limit is %d; drop some keys", ErrInvalid, len(keys), maxKeys)
	}
	var r Ring
	for _, k := range keys {
		m, err := newMember(k)
		if err != nil {
			return Ring{}, fmt.Errorf("%w: key %q: %w", ErrInvalid, k.ID, err)
		}
		r.members = append(r.members, m)
	}
	return r, nil
}

// Primary returns the ID of the primary key. It is empty for the zero Ring.
func (r Ring) Primary() string {
	if len(r.members) == 0 {
		return ""
	}
	return r.members[0].ID
}

// Has reports whether the ring contains the key with this ID.
func (r Ring) Has(id string) bool {
	return slices.ContainsFunc(r.members, func(m member) bool { return m.ID == id })
}

// Keys returns the keys, the primary one first.
func (r Ring) Keys() []Key {
	keys := make([]Key, len(r.members))
	for i, m := range r.members {
		keys[i] = m.Key
	}
	return keys
}

// IDs returns the keys' IDs, the primary one first.
func (r Ring) IDs() []string {
	ids := make([]string, len(r.members))
	for i, m := range r.members {
		ids[i] = m.ID
	}
	return ids
}

// Equal reports whether two rings have the same keys in the same order.
func (r Ring) Equal(other Ring) bool { return slices.Equal(r.Keys(), other.Keys()) }

// String keeps the secrets out of logs.
func (r Ring) String() string { return fmt.Sprintf("keys %v", r.IDs()) }

// GoString implements fmt.GoStringer, for the same reason.
func (r Ring) GoString() string { return r.String() }

// primary returns the key that seals.
func (r Ring) primary() (*member, error) {
	if len(r.members) == 0 {
		return nil, fmt.Errorf("%w: it has no keys", ErrInvalid)
	}
	return &r.members[0], nil
}

// find returns the key with an ID that was read from a header.
func (r Ring) find(id []byte) (*member, error) {
	for i := range r.members {
		if string(r.members[i].header[:]) == string(id) {
			return &r.members[i], nil
		}
	}
	return nil, fmt.Errorf("%w %x", ErrUnknownKey, id)
}
