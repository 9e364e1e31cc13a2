package recoverykey

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/encryption"
)

// recoveryKeysField is what an Export adds to the JSON of a ring.
const recoveryKeysField = "recoveryKeys"

// Export is the content of a file from holt keys export. Without recovery keys, its JSON is that of its ring.
type Export struct {
	Ring encryption.Ring
	// RecoveryKeys has the newest key first.
	RecoveryKeys []Key
}

// MarshalJSON implements json.Marshaler. The result holds the secrets.
func (e Export) MarshalJSON() ([]byte, error) {
	ring, err := json.Marshal(e.Ring)
	if err != nil || len(e.RecoveryKeys) == 0 {
		return ring, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(ring, &fields); err != nil {
		return nil, err
	}
	fields[recoveryKeysField], err = json.Marshal(e.RecoveryKeys)
	if err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}

// UnmarshalJSON implements json.Unmarshaler. It fails with encryption.ErrInvalid if any key is damaged.
func (e *Export) UnmarshalJSON(data []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return fmt.Errorf("%w: %w", encryption.ErrInvalid, err)
	}
	var read Export
	if keys, ok := fields[recoveryKeysField]; ok {
		if err := json.Unmarshal(keys, &read.RecoveryKeys); err != nil {
			return fmt.Errorf("%w: %w", encryption.ErrInvalid, err)
		}
	}
	for _, key := range read.RecoveryKeys {
		if err := key.validate(); err != nil {
			return fmt.Errorf("%w: %w", encryption.ErrInvalid, err)
		}
	}
	delete(fields, recoveryKeysField)
	ring, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(ring, &read.Ring); err != nil {
		return err
	}
	*e = read
	return nil
}

// Unseal returns the export's keys together with those of each sealed ring that one of its recovery keys opens, the newest
// first. It ignores the other sealed rings, because anyone who can write beside the backups can add some. If the keys do not
// fit into a ring, it leaves out the oldest.
func (e Export) Unseal(sealed ...[]byte) encryption.Ring {
	if len(e.RecoveryKeys) == 0 {
		return e.Ring
	}
	byID := map[string]encryption.Ring{}
	add := func(ring encryption.Ring) {
		for _, id := range ring.IDs() {
			byID[id] = ring.Only(id)
		}
	}
	add(e.Ring)
	for _, data := range sealed {
		for _, key := range e.RecoveryKeys {
			if ring, err := key.Open(data); err == nil {
				add(ring)
			}
		}
	}
	var all encryption.Ring
	for _, single := range slices.SortedFunc(maps.Values(byID), newestFirst) {
		larger, err := all.With(single)
		if err != nil {
			break // the ring is full
		}
		all = larger
	}
	return all
}

// newestFirst compares two rings of one key each.
func newestFirst(a, b encryption.Ring) int {
	if order := b.Keys()[0].Created.Compare(a.Keys()[0].Created); order != 0 {
		return order
	}
	return strings.Compare(a.Primary(), b.Primary())
}
