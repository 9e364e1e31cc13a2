package tokens

import (
	"slices"

	"github.com/holt-project/holt/fsm"
)

// dataNext is set in the Secret while the ring's last key is new and does not sign yet.
const dataNext = "next"

// AddKey appends a key that verifies and does not sign yet. data is the content of the Secret. AddKey, UseNewKey and
// DropOldKeys may be repeated.
func AddKey(data map[string][]byte) error {
	if data[dataNext] != nil {
		return nil
	}
	key, err := NewKey()
	if err != nil {
		return err
	}
	if err := changeRing(data, func(r Ring) Ring { return append(r, key) }); err != nil {
		return err
	}
	data[dataNext] = []byte(key.ID)
	return nil
}

// UseNewKey makes the key from AddKey the signing key.
func UseNewKey(data map[string][]byte) error {
	if data[dataNext] == nil {
		return nil
	}
	delete(data, dataNext)
	return changeRing(data, func(r Ring) Ring { return slices.Concat(r[len(r)-1:], r[:len(r)-1]) })
}

// DropOldKeys keeps only the key that signs.
func DropOldKeys(data map[string][]byte) error {
	return changeRing(data, func(r Ring) Ring { return r[:1] })
}

func changeRing(data map[string][]byte, change func(Ring) Ring) error {
	ring, err := ParseRing(data[dataKeys])
	if err != nil {
		return err
	}
	data[dataKeys], err = change(ring).PEM()
	return err
}

// Outdated reports whether the token's key is still in the ring, but is not the signing key.
func (a *Authority) Outdated(v fsm.View, token string) bool {
	keys, err := a.keys.of(v)
	if err != nil {
		return false
	}
	_, err = keys.ring[1:].verify(token)
	return err == nil
}
