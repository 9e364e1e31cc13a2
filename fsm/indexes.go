package fsm

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"k8s.io/utils/third_party/forked/golang/btree"
)

// indexTree holds the entries of all indexes. A B-tree needs a third of the memory of the radix tree for each key, and
// a pod has many keys. The tree of a state is never changed.
type indexTree = btree.BTree[indexEntry]

// indexEntry finds an object by an index's value. Its key is an indexPrefix and the objectKey.
type indexEntry struct {
	key    string
	object *Object
}

func newIndexTree() *indexTree {
	const degree = 16
	return btree.New(degree, func(a, b indexEntry) bool { return a.key < b.key })
}

// cloneIndexes returns a tree that may be changed. It copies no node before that.
func cloneIndexes(tree *indexTree) *indexTree {
	private := *tree // Clone writes to its receiver
	return private.Clone()
}

// indexPrefix holds the value's length, because a value may contain any byte. scope is the resource, or empty for a
// shared index.
func indexPrefix(scope, index, value string) string {
	var length [4]byte
	binary.BigEndian.PutUint32(length[:], uint32(len(value)))
	return scope + "\x00" + index + "\x00" + string(length[:]) + value
}

func walkIndex(tree *indexTree, prefix string) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		tree.AscendGreaterOrEqual(indexEntry{key: prefix}, func(e indexEntry) bool {
			return strings.HasPrefix(e.key, prefix) && yield(e.object)
		})
	}
}

// reindex replaces the entries of old with those of o. Either may be nil.
func (t *txn) reindex(old, o *Object) {
	keys := t.schema.indexKeys(o)
	for _, key := range t.schema.indexKeys(old) {
		if _, stays := slices.BinarySearch(keys, key); !stays {
			t.indexes.Delete(indexEntry{key: key})
		}
	}
	for _, key := range keys {
		t.indexes.ReplaceOrInsert(indexEntry{key, o})
	}
}

// indexKeys returns the sorted keys of an object's entries, or none for nil.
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
