package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// state is one immutable version of the whole state machine.
type state struct {
	objects  objectTree
	indexes  indexTree
	sums     sumTree
	revision uint64
	index    uint64 // raft index of the last applied entry
	size     int64  // the footprints of all objects
	outcomes outcomes
	sum      checksum
	staged   *staging // nil unless a restore is being staged
}

func emptyState() *state {
	return &state{objects: newObjectTree(), indexes: newIndexTree(), sums: newSumTree()}
}

// checksum is the xor of the hashes of all objects and outcomes, so that it can be kept up to date change by change.
type checksum [16]byte

func (c *checksum) toggleObject(o *Object) {
	c.toggle(binary.BigEndian.AppendUint64(nil, o.Revision), objectKey(o.Key), []byte{0}, o.Raw)
}

func (c *checksum) toggle(parts ...[]byte) {
	h := sha256.New()
	for _, p := range parts {
		h.Write(p)
	}
	for i, b := range h.Sum(nil)[:len(c)] {
		c[i] ^= b
	}
}

// digest identifies the state. Two servers have the same digest exactly if their revisions, objects, outcomes and staged
// restores are equal.
func (s *state) digest() string {
	sum := s.sum
	if s.outcomes.forgotten > 0 {
		sum.toggle([]byte("forgotten\x00"), binary.BigEndian.AppendUint64(nil, s.outcomes.forgotten))
	}
	s.staged.addToChecksum(&sum)
	return fmt.Sprintf("%d-%s", s.revision, hex.EncodeToString(sum[:]))
}

func objectKey(k Key) []byte { return []byte(k.Resource + "\x00" + k.Namespace + "\x00" + k.Name) }

// txn builds the next state from an existing one, which it leaves unchanged.
type txn struct {
	schema   *Schema
	cache    *encodingCache
	objects  objectTxn
	indexes  indexTree
	sums     sumTree
	counted  map[sumKey]int64 // changes that are not in sums yet; nil if there are none
	revision uint64
	index    uint64 // of the entry that is being applied
	size     int64
	sum      checksum
	staged   *staging

	outcomes outcomes
	known    map[RequestID]Outcome // the outcomes from earlier entries; belongs to the store and is read-only
	done     map[RequestID]Outcome // the outcomes of this entry so far; nil if there are none
	recorded []Outcome             // the outcomes in done, in order
}

func (s *state) txn(schema *Schema, cache *encodingCache, index uint64) *txn {
	return &txn{
		schema:   schema,
		cache:    cache,
		objects:  s.objects.Txn(),
		indexes:  s.indexes.Clone(),
		sums:     s.sums,
		revision: s.revision,
		index:    index,
		size:     s.size,
		sum:      s.sum,
		staged:   s.staged,
		outcomes: s.outcomes,
	}
}

// commit returns the next state, and the outcomes that it dropped to stay within MaxOutcomes.
func (t *txn) commit() (next *state, forgotten []Outcome) {
	outcomes, forgotten := t.outcomes.add(t.recorded)
	for _, o := range t.recorded {
		t.sum.toggleOutcome(o)
	}
	for _, o := range forgotten {
		t.sum.toggleOutcome(o)
	}
	t.commitSums()
	next = &state{
		objects:  t.objects.Commit(),
		indexes:  t.indexes,
		sums:     t.sums,
		revision: t.revision,
		index:    t.index,
		size:     t.size,
		outcomes: outcomes,
		sum:      t.sum,
		staged:   t.staged,
	}
	return next, forgotten
}

// put stores o in place of old, which is nil for a new object.
func (t *txn) put(old, o *Object) {
	if old != nil {
		t.sum.toggleObject(old)
		t.size -= old.footprint()
		t.count(old, -1)
	}
	t.objects.Insert(o)
	t.sum.toggleObject(o)
	t.size += o.footprint()
	t.count(o, 1)
	t.reindex(old, o)
}

func (t *txn) remove(old *Object) {
	t.reindex(old, nil)
	t.sum.toggleObject(old)
	t.size -= old.footprint()
	t.count(old, -1)
	t.objects.Delete(old.Key)
}

// object decodes raw into an Object with the given key and revision. It does not store the object.
func (t *txn) object(k Key, raw []byte, revision uint64) (*Object, error) {
	r, ok := t.schema.resources[Family(k.Resource)]
	if !ok || isFamily(k.Resource) {
		return nil, fmt.Errorf("%w: %s", ErrUnknownResource, k.Resource)
	}
	// objectKey separates the parts of a key with \x00, so no part may contain that byte.
	hasSeparator := strings.Contains(k.Resource, "\x00") || strings.Contains(k.Namespace+k.Name, "\x00")
	if k.Name == "" || hasSeparator {
		return nil, fmt.Errorf("%w: %q", ErrBadName, k.Namespace+"/"+k.Name)
	}
	v, err := r.Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %v", ErrUndecodable, k, err)
	}
	if r.Share != nil {
		if like, ok := t.similar(k); ok {
			r.Share(v, like.Value)
		}
	}
	v.SetResourceVersion(strconv.FormatUint(revision, 10))
	return &Object{Key: k, Revision: revision, Raw: raw, Value: v, encoded: encoded{cache: t.cache}}, nil
}

// similar returns the object with key k or, failing that, the first object whose name differs only after the last dash, as
// the names of a workload's pods do.
func (t *txn) similar(k Key) (*Object, bool) {
	if o, ok := t.objects.Get(k); ok {
		return o, true
	}
	k.Name = k.Name[:strings.LastIndexByte(k.Name, '-')+1]
	return t.objects.FirstWithPrefix(objectKey(k))
}
