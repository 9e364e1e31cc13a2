package fsm

import (
	"iter"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
	"k8s.io/utils/third_party/forked/golang/btree"
)

// The state holds its trees as interfaces to keep builds fast. If a generic type can be reached from an exported type, even
// through unexported fields, then every package that imports fsm compiles all methods of the generic type again.

// objectTree is an immutable set of objects, ordered by objectKey.
type objectTree interface {
	Len() int
	Get(k Key) (*Object, bool)
	// WithPrefix yields the objects whose keys begin with prefix.
	WithPrefix(prefix []byte) iter.Seq[*Object]
	// From yields the objects whose keys are not below key.
	From(key []byte) iter.Seq[*Object]
	// Stamp is equal for two trees only if they have the same objects under prefix.
	Stamp(prefix []byte) Stamp
	Txn() objectTxn
}

// objectTxn builds a new objectTree, and leaves the tree that it began with unchanged.
type objectTxn interface {
	Get(k Key) (*Object, bool)
	FirstWithPrefix(prefix []byte) (*Object, bool)
	Insert(o *Object)
	Delete(k Key)
	Commit() objectTree
}

// sumTree is an immutable set of sums.
type sumTree interface {
	Get(k sumKey) int64
	// Add returns a tree in which each sum has changed by the given amount.
	Add(changes map[sumKey]int64) sumTree
}

// indexTree holds the entries of all indexes. The key of an entry is an indexPrefix followed by the objectKey.
// The tree of a state is never changed, so call Clone before Insert or Delete.
type indexTree interface {
	WithPrefix(prefix string) iter.Seq[*Object]
	// Clone returns a tree that may be changed. It copies a node only when that node changes.
	Clone() indexTree
	Insert(key string, o *Object)
	Delete(key string)
}

type radixObjects struct{ tree *iradix.Tree[*Object] }

func newObjectTree() objectTree { return radixObjects{iradix.New[*Object]()} }

func (r radixObjects) Len() int { return r.tree.Len() }

func (r radixObjects) Get(k Key) (*Object, bool) { return r.tree.Get(objectKey(k)) }

func (r radixObjects) WithPrefix(prefix []byte) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		it := r.tree.Root().Iterator()
		it.SeekPrefix(prefix)
		yieldRest(it, yield)
	}
}

func (r radixObjects) From(key []byte) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		it := r.tree.Root().Iterator()
		it.SeekLowerBound(key)
		yieldRest(it, yield)
	}
}

func yieldRest(it *iradix.Iterator[*Object], yield func(*Object) bool) {
	for {
		_, o, ok := it.Next()
		if !ok || !yield(o) {
			return
		}
	}
}

// Stamp relies on two properties of the radix tree: each change copies the nodes above it, and each node has its own channel.
func (r radixObjects) Stamp(prefix []byte) Stamp {
	return Stamp{r.tree.Root().Iterator().SeekPrefixWatch(prefix)}
}

func (r radixObjects) Txn() objectTxn { return radixTxn{r.tree.Txn()} }

type radixTxn struct{ txn *iradix.Txn[*Object] }

func (r radixTxn) Get(k Key) (*Object, bool) { return r.txn.Get(objectKey(k)) }

func (r radixTxn) FirstWithPrefix(prefix []byte) (*Object, bool) {
	it := r.txn.Root().Iterator()
	it.SeekPrefix(prefix)
	_, o, ok := it.Next()
	return o, ok
}

func (r radixTxn) Insert(o *Object) { r.txn.Insert(objectKey(o.Key), o) }

func (r radixTxn) Delete(k Key) { r.txn.Delete(objectKey(k)) }

func (r radixTxn) Commit() objectTree { return radixObjects{r.txn.Commit()} }

type radixSums struct{ tree *iradix.Tree[int64] }

func newSumTree() sumTree { return radixSums{iradix.New[int64]()} }

func (r radixSums) Get(k sumKey) int64 {
	total, _ := r.tree.Get(k.bytes())
	return total
}

// Add keeps no key for a sum of zero, so a deleted namespace leaves nothing behind.
func (r radixSums) Add(changes map[sumKey]int64) sumTree {
	txn := r.tree.Txn()
	for k, change := range changes {
		if change == 0 {
			continue
		}
		key := k.bytes()
		total, _ := txn.Get(key)
		total += change
		if total == 0 {
			txn.Delete(key)
		} else {
			txn.Insert(key, total)
		}
	}
	return radixSums{txn.Commit()}
}

// btreeIndexes is a B-tree because a pod has many index keys, and a radix tree needs three times the memory for each.
type btreeIndexes struct{ tree *btree.BTree[indexEntry] }

type indexEntry struct {
	key    string
	object *Object
}

func newIndexTree() indexTree {
	const degree = 16
	return btreeIndexes{btree.New(degree, func(a, b indexEntry) bool { return a.key < b.key })}
}

func (b btreeIndexes) WithPrefix(prefix string) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		b.tree.AscendGreaterOrEqual(indexEntry{key: prefix}, func(e indexEntry) bool {
			return strings.HasPrefix(e.key, prefix) && yield(e.object)
		})
	}
}

func (b btreeIndexes) Clone() indexTree {
	private := *b.tree // BTree.Clone writes to its receiver, which other goroutines may be reading
	return btreeIndexes{private.Clone()}
}

func (b btreeIndexes) Insert(key string, o *Object) { b.tree.ReplaceOrInsert(indexEntry{key, o}) }

func (b btreeIndexes) Delete(key string) { b.tree.Delete(indexEntry{key: key}) }
