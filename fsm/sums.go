package fsm

// Amounts calls add with each amount that an object contributes to a named sum of its namespace. size is the length of the
// object's encoding. It must be a pure function.
type Amounts func(resource string, v any, size int, add func(sum string, amount int64))

// Summing returns a copy of the schema that keeps sums for each namespace. Like the indexes, the sums are derived from the
// objects. They do not affect Apply, the digest or the snapshots, so they may differ between servers.
func (s *Schema) Summing(amounts Amounts) *Schema {
	summing := *s
	summing.amounts = amounts
	return &summing
}

// Sum returns one sum of a namespace's objects. It reads no object.
func (v View) Sum(namespace, sum string) int64 {
	return v.s.sums.Get(sumKey{namespace, sum})
}

type sumKey struct{ namespace, sum string }

func (k sumKey) bytes() []byte { return []byte(k.namespace + "\x00" + k.sum) }

// count adds the object's amounts to the sums if sign is 1, and subtracts them if sign is -1.
func (t *txn) count(o *Object, sign int64) {
	if t.schema.amounts == nil || o.Namespace == "" {
		return
	}
	if t.counted == nil {
		t.counted = map[sumKey]int64{}
	}
	t.schema.amounts(o.Resource, o.Value, len(o.Raw), func(sum string, amount int64) {
		t.counted[sumKey{o.Namespace, sum}] += sign * amount
	})
}

// commitSums changes each sum once for the whole entry.
func (t *txn) commitSums() {
	t.sums = t.sums.Add(t.counted)
	clear(t.counted)
}
