package fsm

import (
	"encoding/binary"
	"slices"
)

// indexPrefix returns the common prefix of the index entries for one value. It includes the value's length, because a value
// may contain any byte. scope is the resource, or empty for a shared index.
func indexPrefix(scope, index, value string) string {
	var length [4]byte
	binary.BigEndian.PutUint32(length[:], uint32(len(value)))
	return scope + "\x00" + index + "\x00" + string(length[:]) + value
}

// reindex replaces the index entries of old with those of o. Either may be nil.
func (t *txn) reindex(old, o *Object) {
	keys := t.schema.indexKeys(o)
	for _, key := range t.schema.indexKeys(old) {
		if _, stays := slices.BinarySearch(keys, key); !stays {
			t.indexes.Delete(key)
		}
	}
	for _, key := range keys {
		t.indexes.Insert(key, o)
	}
}

// indexKeys returns the sorted keys of an object's index entries, or nothing if o is nil.
func (s *Schema) indexKeys(o *Object) (keys []string) {
	if o == nil {
		return nil
	}
	add := func(scope string, indexes map[string]IndexFunc) {
		for name, values := range indexes {
			for _, v := range values(o.Value) {
				keys = append(keys, indexPrefix(scope, name, v)+string(objectKey(o.Key)))
			}
		}
	}
	add(o.Resource, s.resources[Family(o.Resource)].Indexes)
	add("", s.shared)
	slices.Sort(keys)
	return keys
}
