package gossip

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
)

// KeySize is the size of a key in bytes: AES-256.
const KeySize = 32

// NewKey generates a random key.
func NewKey() []byte {
	key := make([]byte, KeySize)
	rand.Read(key)
	return key
}

// SetKeys replaces Config.Keys. It must not be called concurrently.
// If it fails, some of the new keys may have been added.
func (p *Pool) SetKeys(keys [][]byte) error {
	if len(keys) == 0 { // memberlist would send plaintext
		return errors.New("gossip: at least one key is required")
	}
	for _, key := range keys {
		if len(key) != KeySize {
			return fmt.Errorf("gossip: the key has %d bytes, not %d", len(key), KeySize)
		}
		if err := p.keys.AddKey(key); err != nil {
			return err
		}
	}
	if err := p.keys.UseKey(keys[0]); err != nil {
		return err
	}
	// Remove each old key even if another removal fails, and return all errors together.
	var err error
	for _, have := range slices.Clone(p.keys.GetKeys()) {
		if !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, have) }) {
			err = errors.Join(err, p.keys.RemoveKey(have))
		}
	}
	return err
}
