package sitefeed

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
)

type digest = [sha256.Size]byte

// objectSet is a set of encoded objects. The zero value is empty.
type objectSet struct {
	entries map[fsm.Key]*entry
	digest  digest
	// changes are the lines that turn the set with the digest previous into this set.
	changes  [][]byte
	previous digest
}

type entry struct {
	line []byte
	sum  digest
	// stored and use are the latest inputs that produced this line. They are the only fields that change, and only Run uses
	// them.
	stored *fsm.Object
	use    feed.Use
}

// next returns the set of the keys' objects, which is s if no line has changed. An object that cannot be encoded is logged
// and left out, as if it did not exist.
func (s *objectSet) next(v fsm.View, keys selection, changed func(resource string) bool, log *slog.Logger) *objectSet {
	next := &objectSet{entries: make(map[fsm.Key]*entry, len(keys))}
	sums := make([][]byte, 0, len(keys))
	remaining := 0 // how many keys of s are also in next
	for k, use := range keys {
		old := s.entries[k]
		e := old
		if changed(k.Resource) || e == nil || e.use != use {
			o, ok := v.Get(k)
			if !ok || withheld(o) {
				continue
			}
			var err error
			if e, err = entryOf(o, use, e); err != nil {
				log.Error("cannot encode an object that an Ingress or Gateway needs", "key", k.String(), "error", err)
				continue
			}
		}
		next.entries[k] = e
		sums = append(sums, e.sum[:])
		if old != nil {
			remaining++
		}
		if e != old {
			next.changes = append(next.changes, e.line)
		}
	}
	if remaining < len(s.entries) { // only removals need a comparison of both sets
		next.changes = next.diff(s)
	}
	if len(next.changes) == 0 {
		return s
	}
	slices.SortFunc(sums, bytes.Compare)
	next.previous = s.digest
	next.digest = sha256.Sum256(slices.Concat(sums...))
	return next
}

// since returns the lines that turn old into s.
func (s *objectSet) since(old *objectSet) [][]byte {
	switch {
	case old == s:
		return nil
	case s.changes != nil && old.digest == s.previous:
		return s.changes
	}
	return s.diff(old)
}

func (s *objectSet) diff(old *objectSet) [][]byte {
	var lines [][]byte
	for k, e := range s.entries {
		if old.entries[k] != e {
			lines = append(lines, e.line)
		}
	}
	for k := range old.entries {
		if s.entries[k] == nil {
			lines = append(lines, encodeLine(feed.Line{Resource: k.Resource, Namespace: k.Namespace, Name: k.Name}))
		}
	}
	return lines
}

// entryOf encodes an object. It returns old, which may be nil, if that has the same line.
func entryOf(o *fsm.Object, use feed.Use, old *entry) (*entry, error) {
	if old != nil && old.stored == o && old.use == use {
		return old, nil
	}
	raw, err := json.Marshal(trimmed(o.Value, use))
	if err != nil {
		return nil, err
	}
	line := encodeLine(feed.Line{Resource: o.Resource, Namespace: o.Namespace, Name: o.Name, Object: raw})
	if old != nil && bytes.Equal(old.line, line) {
		old.stored = o
		old.use = use
		return old, nil
	}
	return &entry{line: line, sum: sha256.Sum256(line), stored: o, use: use}, nil
}

// trimmed returns a copy without the parts that agents do not read.
func trimmed(stored fsm.Value, use feed.Use) fsm.Value {
	name := metav1.ObjectMeta{Namespace: stored.GetNamespace(), Name: stored.GetName()}
	switch obj := stored.(type) {
	case *corev1.Secret:
		return &corev1.Secret{ObjectMeta: name, Data: usedKeys(obj.Data, use)}
	case *corev1.ConfigMap:
		return &corev1.ConfigMap{ObjectMeta: name, Data: usedKeys(obj.Data, use)}
	}
	obj := stored.DeepCopyObject().(fsm.Value)
	obj.SetManagedFields(nil)
	annotations := maps.Clone(obj.GetAnnotations())
	delete(annotations, corev1.LastAppliedConfigAnnotation)
	obj.SetAnnotations(annotations)
	if in, ok := obj.(*networkingv1.Ingress); ok { // a node that leaves changes the status of every Ingress
		in.Status = (networkingv1.IngressStatus{})
		in.ResourceVersion = ""
	}
	return obj
}

func encodeLine(l feed.Line) []byte {
	line, _ := json.Marshal(l) // its object is the result of json.Marshal
	return append(line, '\n')
}
