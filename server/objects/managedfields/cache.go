package managedfields

import (
	"crypto/sha256"
	"reflect"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

const (
	// maxCached bounds the cache, in bytes. A full cache is emptied.
	maxCached = 2 << 20
	// entryOverhead is the memory of a cached entry beside its strings.
	entryOverhead = 256
	// maxEntries is the most managedFields entries of a cached update. The library merges entries beyond ten.
	maxEntries = 9
	// maxPooled is the size of the largest shape whose memory is used again.
	maxPooled = 8 << 10
)

// updateCache remembers the field manager's results by the shape of the update. Most updates have the shape of an earlier
// one, such as the pods of a ReplicaSet or the renewals of a Lease. The zero value is empty.
type updateCache struct {
	mu      sync.RWMutex
	results map[updateKey][]cachedEntry // guarded by mu
	size    int                         // guarded by mu
}

// updateKey is the hash of all that decides the result of an update, except for the values of timestamps.
type updateKey [sha256.Size]byte

// cachedEntry is a managedFields entry without its time.
type cachedEntry struct {
	metav1.ManagedFieldsEntry
	timeOf int // the entry of the live object that has the time; -1 stands for the time of the update
}

// update sets obj's managedFields as track does. It calls track only if no update of this shape is cached. If track fails,
// its error is returned and nothing is cached.
func (c *updateCache) update(p part, live, obj fsm.Value, manager string, track func() error) error {
	now := time.Now().UTC()
	key, ok := keyOf(p, live, obj, manager, now.Unix())
	if !ok {
		return track()
	}
	c.mu.RLock()
	result, ok := c.results[key]
	c.mu.RUnlock()
	if ok {
		obj.SetManagedFields(withTimes(result, live.GetManagedFields(), now))
		return nil
	}
	sent := obj.GetManagedFields()
	if err := track(); err != nil {
		return err
	}
	// The entries are sorted by their seconds, so the library must have seen the second that the key has.
	if result, ok := withoutTimes(obj.GetManagedFields(), live.GetManagedFields(), sent); ok && time.Now().Unix() == now.Unix() {
		c.add(key, result)
	}
	return nil
}

func (c *updateCache) add(key updateKey, result []cachedEntry) {
	size := entryOverhead
	for _, e := range result {
		size += entryOverhead + len(e.Manager) + e.FieldsV1.Size()
	}
	if size > maxCached/16 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.size += size
	if c.results == nil || c.size > maxCached {
		c.results = map[updateKey][]cachedEntry{}
		c.size = size
	}
	c.results[key] = result
}

var shapes = sync.Pool{New: func() any { return &shape{numbers: map[leaf]int{}} }}

// keyOf returns false for an update that is not cached, such as one whose client edits managedFields.
func keyOf(p part, live, obj fsm.Value, manager string, now int64) (updateKey, bool) {
	entries := live.GetManagedFields()
	sent := obj.GetManagedFields()
	editedByClient := sent != nil && !slices.EqualFunc(entries, sent, sameEntry)
	if len(entries) > maxEntries || editedByClient {
		return updateKey{}, false
	}
	s := shapes.Get().(*shape)
	s.text(p.subresource)
	s.text(manager)
	s.flag(sent == nil)
	s.managedFields(entries, now)
	for _, o := range []fsm.Value{live, obj} {
		if o.GetObjectKind().GroupVersionKind() != p.gvk {
			s.opaque = true
		}
		s.object(o)
	}
	s.text(p.gvk.Group)
	s.text(p.gvk.Version)
	s.text(p.gvk.Kind)
	key := sha256.Sum256(s.bytes)
	ok := !s.opaque
	if len(s.bytes) <= maxPooled {
		clear(s.numbers)
		s.bytes = s.bytes[:0]
		s.opaque = false
		shapes.Put(s)
	}
	return key, ok
}

func sameEntry(a, b metav1.ManagedFieldsEntry) bool {
	if !a.Time.Equal(b.Time) {
		return false
	}
	a.Time = nil
	b.Time = nil
	return reflect.DeepEqual(a, b)
}

// managedFields adds entries. Of their times it adds only the order, among each other and to now.
func (s *shape) managedFields(entries []metav1.ManagedFieldsEntry, now int64) {
	s.number(int64(len(entries)))
	for i, e := range entries {
		if e.Time == nil || e.FieldsV1 == nil {
			s.opaque = true
			return
		}
		for _, t := range []string{e.Manager, string(e.Operation), e.APIVersion, e.FieldsType, e.Subresource, e.FieldsV1.GetRawString()} {
			s.text(t)
		}
		s.order(e.Time.Unix(), now)
		for _, earlier := range entries[:i] {
			s.order(e.Time.Unix(), earlier.Time.Unix())
		}
	}
}

func (s *shape) order(a, b int64) {
	s.flag(a < b)
	s.flag(a > b)
}

// withoutTimes returns result as it is cached. The library passes on the pointer of a time that it keeps, so the pointer
// tells the source. It returns false if the source is ambiguous.
func withoutTimes(result, live, sent []metav1.ManagedFieldsEntry) ([]cachedEntry, bool) {
	var cached []cachedEntry
	for _, e := range result {
		if e.Time == nil || e.FieldsV1 == nil {
			return nil, false
		}
		c := cachedEntry{ManagedFieldsEntry: *e.DeepCopy(), timeOf: -1}
		for i := range live {
			if live[i].Time != e.Time && (sent == nil || sent[i].Time != e.Time) {
				continue
			}
			if c.timeOf >= 0 {
				return nil, false
			}
			c.timeOf = i
		}
		c.Time = nil
		cached = append(cached, c)
	}
	return cached, true
}

// withTimes is the inverse of withoutTimes. The result shares no memory with the cache.
func withTimes(cached []cachedEntry, live []metav1.ManagedFieldsEntry, now time.Time) []metav1.ManagedFieldsEntry {
	if cached == nil {
		return nil
	}
	entries := make([]metav1.ManagedFieldsEntry, len(cached))
	for i, c := range cached {
		c.DeepCopyInto(&entries[i])
		entries[i].Time = &metav1.Time{Time: now}
		if c.timeOf >= 0 {
			*entries[i].Time = *live[c.timeOf].Time
		}
	}
	return entries
}
