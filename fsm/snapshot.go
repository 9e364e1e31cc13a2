package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// Every snapshot begins with snapshotMagic, followed by one byte for the format's version. Version 2 adds the outcomes of
// requests.
const (
	snapshotMagic   = "holt-snapshot"
	snapshotOldest  = 1
	snapshotVersion = 2
)

// Limits on the memory that a damaged stream can make the reader allocate before the damage is detected.
const (
	// maxWindow is the encoder's default.
	maxWindow = 8 << 20
	// maxItem is well above the largest log entry, and so above the largest object.
	maxItem = 8 << 20
)

// ErrBadSnapshot means that a snapshot is damaged, is truncated or has an unknown version.
var ErrBadSnapshot = errors.New("the snapshot is damaged or has an unknown format version")

// A snapshot is the magic, followed by a zstd stream of CBOR items: a header, the objects in key order, the outcomes in log
// order, and a trailer. The header has the counts. The trailer has the digest of the whole state, so a damaged snapshot is
// never restored.
type (
	snapshotHeader struct {
		Revision  uint64 `cbor:"1,keyasint"`
		Index     uint64 `cbor:"2,keyasint"`
		Count     int    `cbor:"3,keyasint"`
		Outcomes  int    `cbor:"4,keyasint,omitempty"`
		Forgotten uint64 `cbor:"5,keyasint,omitempty"`
		// Staged is nil if nothing is staged.
		Staged *snapshotStaging `cbor:"6,keyasint,omitempty"`
	}
	snapshotRecord struct {
		Resource  string `cbor:"1,keyasint"`
		Namespace string `cbor:"2,keyasint,omitempty"`
		Name      string `cbor:"3,keyasint"`
		Revision  uint64 `cbor:"4,keyasint"`
		Raw       []byte `cbor:"5,keyasint"`
	}
	snapshotOutcome struct {
		ID        RequestID `cbor:"1,keyasint"`
		Verb      Verb      `cbor:"2,keyasint"`
		Resource  string    `cbor:"3,keyasint,omitempty"`
		Namespace string    `cbor:"4,keyasint,omitempty"`
		Name      string    `cbor:"5,keyasint,omitempty"`
		Revision  uint64    `cbor:"6,keyasint,omitempty"`
		Index     uint64    `cbor:"7,keyasint"`
	}
	snapshotTrailer struct {
		Digest string `cbor:"1,keyasint"`
	}
)

func (o *Object) record() snapshotRecord {
	return snapshotRecord{o.Resource, o.Namespace, o.Name, o.Revision, o.Raw}
}

func (r snapshotRecord) key() Key { return Key{r.Resource, r.Namespace, r.Name} }

func (o snapshotOutcome) outcome() Outcome {
	return Outcome{o.ID, o.Verb, Key{o.Resource, o.Namespace, o.Name}, o.Revision, o.Index}
}

// WriteTo streams the view as a snapshot. Writes to the store continue in the meantime.
// The count of written bytes is valid even if there is an error.
func (v View) WriteTo(w io.Writer) (int64, error) {
	counted := &countingWriter{w: w}
	if _, err := counted.Write(append([]byte(snapshotMagic), snapshotVersion)); err != nil {
		return counted.n, err
	}
	z, err := zstd.NewWriter(counted, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return counted.n, err
	}
	if err := v.encode(encMode.NewEncoder(z)); err != nil {
		_ = z.Close() // the first error is the one to report
		return counted.n, fmt.Errorf("write snapshot: %w", err)
	}
	err = z.Close() // flushes the last bytes, so the count is complete only afterwards
	return counted.n, err
}

func (v View) encode(enc *cbor.Encoder) error {
	outcomes := v.s.outcomes
	count := v.Len()
	skipped := 0
	if count > 0 && seededbugs.On(seededbugs.SnapshotLeavesOut) {
		count--
		skipped = 1
	}
	h := snapshotHeader{
		Revision:  v.Revision(),
		Index:     v.Index(),
		Count:     count,
		Outcomes:  len(outcomes.recent),
		Forgotten: outcomes.forgotten,
		Staged:    v.s.staged.header(),
	}
	if err := enc.Encode(h); err != nil {
		return err
	}
	for o := range v.All() {
		if skipped > 0 {
			skipped--
			continue
		}
		if err := enc.Encode(o.record()); err != nil {
			return err
		}
	}
	for _, o := range outcomes.recent {
		if err := enc.Encode(snapshotOutcome{o.ID, o.Verb, o.Resource, o.Namespace, o.Name, o.Revision, o.Index}); err != nil {
			return err
		}
	}
	if err := v.s.staged.encode(enc.Encode); err != nil {
		return err
	}
	return enc.Encode(snapshotTrailer{v.Digest()})
}

// Restore replaces the state with a snapshot's and ends every watch. On error the state is unchanged.
func (s *Store) Restore(r io.Reader) error {
	next, err := s.readSnapshot(r)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	s.reset(next, bySnapshot)
	return nil
}

// readSnapshot returns the state in a snapshot without publishing it, so a failure leaves the store unchanged.
func (s *Store) readSnapshot(r io.Reader) (*state, error) {
	return scanSnapshot(r, func(items *itemReader, h snapshotHeader) (_ *state, err error) {
		before := emptyState()
		if seededbugs.On(seededbugs.RestoreKeepsOld) {
			before = s.state.Load()
		}
		if seededbugs.On(seededbugs.WrongIndexAfterRestore) {
			h.Index++
		}
		t := before.txn(s.schema, s.cache, h.Index)
		if err := t.load(items, h); err != nil {
			return nil, err
		}
		if t.staged, err = loadStaging(s, h.Staged, items); err != nil {
			return nil, err
		}
		t.revision = h.Revision
		t.outcomes.forgotten = h.Forgotten
		next, _ := t.commit() // the second result is the dropped outcomes, not an error
		return next, nil
	})
}

// scanSnapshot reads a snapshot and verifies its digest. load reads the objects and outcomes that the header announces, and
// returns their state. scanSnapshot uses only the digest of that state.
func scanSnapshot(r io.Reader, load func(*itemReader, snapshotHeader) (*state, error)) (*state, error) {
	magic := make([]byte, len(snapshotMagic)+1)
	// Any read error is reported as ErrBadSnapshot here, without its cause.
	if _, err := io.ReadFull(r, magic); err != nil {
		return nil, ErrBadSnapshot
	}
	prefix := string(magic[:len(snapshotMagic)])
	version := magic[len(snapshotMagic)]
	if prefix != snapshotMagic || version < snapshotOldest || version > snapshotVersion {
		return nil, ErrBadSnapshot
	}

	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	items := newItemReader(z)
	var h snapshotHeader
	if err := items.next(&h, "header"); err != nil {
		return nil, err
	}
	next, err := load(items, h)
	if err != nil {
		return nil, err
	}
	var end snapshotTrailer
	if err := items.next(&end, "trailer"); err != nil {
		return nil, err
	}
	if end.Digest != next.digest() {
		return nil, fmt.Errorf("%w: digest %q, want %q", ErrBadSnapshot, next.digest(), end.Digest)
	}
	return next, items.end()
}

// load reads the objects and outcomes that the header counts.
func (t *txn) load(items *itemReader, h snapshotHeader) error {
	if h.Outcomes < 0 || h.Outcomes > MaxOutcomes {
		return fmt.Errorf("%w: invalid number of outcomes: %d", ErrBadSnapshot, h.Outcomes)
	}
	if err := t.loadObjects(items, h.Count); err != nil {
		return err
	}
	t.done = make(map[RequestID]Outcome, h.Outcomes)
	previousIndex := h.Forgotten
	for range h.Outcomes {
		var o snapshotOutcome
		if err := items.next(&o, "outcome"); err != nil {
			return err
		}
		_, duplicate := t.done[o.ID]
		if duplicate || o.Index < previousIndex || o.Index > h.Index {
			return fmt.Errorf("%w: the outcome of entry %d is out of order", ErrBadSnapshot, o.Index)
		}
		previousIndex = o.Index
		t.remember(o.outcome())
	}
	return nil
}

// loadObjects reads count objects, whose keys must ascend.
func (t *txn) loadObjects(items *itemReader, count int) error {
	var last []byte
	for range count {
		var rec snapshotRecord
		if err := items.next(&rec, "object"); err != nil {
			return err
		}
		key := objectKey(rec.key())
		if bytes.Compare(key, last) <= 0 {
			return fmt.Errorf("%w: %q is out of order", ErrBadSnapshot, key)
		}
		if err := t.loadRecord(rec); err != nil {
			return err
		}
		last = key
	}
	return nil
}

// loadRecord adds an object. An object that this binary cannot decode fails the restore, because dropping it would make
// this server's state diverge from the others.
func (t *txn) loadRecord(rec snapshotRecord) error {
	o, err := t.object(rec.key(), rec.Raw, rec.Revision)
	if err != nil {
		return err
	}
	_, duplicate := t.objects.Get(o.Key)
	if duplicate || t.size+o.footprint() > t.schema.maxState {
		return fmt.Errorf("%w: %s appears twice or exceeds the state's size limit", ErrBadSnapshot, o.Key)
	}
	t.put(nil, o)
	return nil
}

// itemReader reads the items of a snapshot, and bounds the size of each.
type itemReader struct {
	from *io.LimitedReader
	dec  *cbor.Decoder
}

func newItemReader(r io.Reader) *itemReader {
	from := &io.LimitedReader{R: r}
	return &itemReader{from, decMode.NewDecoder(from)}
}

func (r *itemReader) next(into any, what string) error {
	r.from.N = maxItem
	if err := r.dec.Decode(into); err != nil {
		return fmt.Errorf("%w: %s: %v", ErrBadSnapshot, what, err)
	}
	return nil
}

// end checks that nothing follows the trailer. Reading to the end also verifies the zstd stream's own checksum, which
// covers the header. The digest does not.
func (r *itemReader) end() error {
	r.from.N = maxItem
	var none any
	if err := r.dec.Decode(&none); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: after the trailer: %v", ErrBadSnapshot, err)
	}
	return nil
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
