package table

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
)

const version = 1

// header begins the encoding, which is a sequence of CBOR items. The records follow, and a null ends them.
type header struct {
	Version      int
	Begins, Full int64 // Unix seconds
}

// The options are valid, so there is no error.
var decoding, _ = cbor.DecOptions{MaxArrayElements: 16, MaxMapPairs: 16}.DecMode()

// Encode writes the table for Merge. Rounds go on meanwhile. If it fails, the output lacks its end marker, so Merge
// reports an error too.
func (t *Table) Encode(w io.Writer) error {
	t.mu.Lock()
	h := t.header
	names := slices.Collect(maps.Keys(t.records))
	t.mu.Unlock()
	encoder := cbor.NewEncoder(w)
	if err := encoder.Encode(h); err != nil {
		return err
	}
	for _, name := range names {
		if r := t.clone(name); r != nil {
			if err := encoder.Encode(r); err != nil {
				return err
			}
		}
	}
	return encoder.Encode(nil)
}

// Merge fills the table's gaps from an encoding. Values after now are dropped. The records before an error stay.
func (t *Table) Merge(from io.Reader, now time.Time) error {
	decoder := decoding.NewDecoder(io.LimitReader(from, MaxBytes))
	var h header
	if err := decoder.Decode(&h); err != nil {
		return fmt.Errorf("decode the header: %w", err)
	}
	if h.Version != version {
		return fmt.Errorf("unsupported format version %d; this release reads version %d", h.Version, version)
	}
	for {
		var r *record
		if err := decoder.Decode(&r); err != nil {
			return fmt.Errorf("decode a record: %w", err)
		}
		if r == nil { // the end marker
			return nil
		}
		r.shape = shapeOf(r.Name)
		if r.shape == nil || len(r.Rings) != r.shape.bytes() || len(r.Objects) == 0 || len(r.Objects) > maxObjects || r.Minute < 0 {
			return errors.New("a record is invalid")
		}
		r.move(min(r.Minute, now.Unix()/60))
		t.merge(h, r)
	}
}

func (t *Table) merge(h header, r *record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.header.Begins = min(t.header.Begins, h.Begins)
	t.header.Full = max(t.header.Full, h.Full)
	own := t.records[r.Name]
	switch {
	case own == nil && t.makeRoom(r.Name, r.namespace(), r.shape):
		r.round = t.round // alive until a round shows otherwise
		t.insert(r)
	case own != nil && own.NamespaceUID == r.NamespaceUID && own.require(r.Objects...):
		own.fill(r)
	}
}
