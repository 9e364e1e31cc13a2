package tokens

import (
	"crypto/sha256"
	"sync"
)

// generationSize is the number of tokens in each of the cache's two generations.
const generationSize = 2048

// verified caches the tokens that have a valid signature, because checking a signature costs a hundred times as much as the
// rest of a request. It evicts the least recently used tokens, a whole generation at a time.
type verified struct {
	mu sync.Mutex
	// young holds the recently used tokens. When it is full, it replaces old. Both are guarded by mu.
	young, old map[[sha256.Size]byte]entry
}

// entry holds a token's claims, and the keys that verified it.
type entry struct {
	keys   *parsed
	claims *claims
}

func newVerified() *verified {
	return &verified{young: map[[sha256.Size]byte]entry{}}
}

// claims returns the token's claims if one of the keys has signed it. The result is shared and must not be changed.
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

// keep marks an entry as recently used. The caller holds mu.
func (m *verified) keep(sum [sha256.Size]byte, e entry) {
	if len(m.young) >= generationSize {
		m.old = m.young
		m.young = make(map[[sha256.Size]byte]entry, generationSize)
	}
	m.young[sum] = e
}
