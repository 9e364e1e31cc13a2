package tokens

import (
	"crypto/sha256"
	"sync"
)

// generation is how many tokens fill one of the two generations that are remembered.
const generation = 2048

// verified remembers which tokens have a valid signature, because checking one costs a hundred times what the rest of a
// request costs. It forgets those that were not seen for longest, a generation at a time.
type verified struct {
	mu sync.Mutex
	// young takes what is seen; old is what was young before. Guarded by mu.
	young, old map[[sha256.Size]byte]entry
}

// entry is what a token says, verified with the keys.
type entry struct {
	keys   *parsed
	claims *claims
}

func newVerified() *verified {
	return &verified{young: map[[sha256.Size]byte]entry{}}
}

// claims returns what the token says if one of the keys has signed it. The result is shared and must not be changed.
func (m *verified) claims(keys *parsed, token string) (*claims, error) {
	sum := sha256.Sum256([]byte(token))
	if e, ok := m.get(sum); ok && e.keys == keys {
		return e.claims, nil
	}
	c, err := keys.ring.verify(token)
	if err != nil {
		return nil, err
	}
	m.put(sum, entry{keys, c})
	return c, nil
}

func (m *verified) get(sum [sha256.Size]byte) (entry, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, ok := m.young[sum]; ok {
		return e, true
	}
	e, ok := m.old[sum]
	if ok {
		m.keep(sum, e)
	}
	return e, ok
}

func (m *verified) put(sum [sha256.Size]byte, e entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keep(sum, e)
}

// keep notes an entry as seen now. The caller holds mu.
func (m *verified) keep(sum [sha256.Size]byte, e entry) {
	if len(m.young) >= generation {
		m.old = m.young
		m.young = make(map[[sha256.Size]byte]entry, generation)
	}
	m.young[sum] = e
}
