package trashed

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
)

// ErrNotFound means that the trash has no namespace with a UID.
var ErrNotFound = errors.New("the namespace is not in the trash")

// EntryKey is the key of a namespace's entry.
func EntryKey(uid types.UID) fsm.Key {
	return fsm.Key{Resource: kinds.TrashStore, Namespace: kinds.TrashEntries, Name: string(uid)}
}

// PartKey is the key of one of an entry's parts.
func PartKey(name string) fsm.Key {
	return fsm.Key{Resource: kinds.TrashStore, Namespace: kinds.TrashParts, Name: name}
}

// Entries yields all entries, including the tombstones. The caller must not change them.
func Entries(v fsm.View) iter.Seq[*kinds.TrashRecord] {
	return func(yield func(*kinds.TrashRecord) bool) {
		for o := range v.List(kinds.TrashStore, kinds.TrashEntries) {
			if !yield(o.Value.(*kinds.TrashRecord)) {
				return
			}
		}
	}
}

// Entry returns a namespace's entry, which may be a tombstone, or nil.
func Entry(v fsm.View, uid types.UID) *kinds.TrashRecord {
	o, exists := v.Get(EntryKey(uid))
	if !exists {
		return nil
	}
	return o.Value.(*kinds.TrashRecord)
}

// Namespace returns the Namespace of an entry, or nil if it is gone. It may still be terminating, or a restore of the
// cluster's state may have brought it back.
func Namespace(v fsm.View, entry *kinds.TrashRecord) *corev1.Namespace {
	o, exists := v.Get(fsm.Key{Resource: "namespaces", Name: entry.NamespaceName})
	if !exists || string(o.Value.GetUID()) != entry.Name {
		return nil
	}
	return o.Value.(*corev1.Namespace)
}

// List returns the namespaces in the trash, the newest first. The result is never nil.
func List(v fsm.View) []holtapi.TrashedNamespace {
	list := []holtapi.TrashedNamespace{}
	for entry := range Entries(v) {
		if entry.DeletionTimestamp == nil {
			list = append(list, holtapi.TrashedNamespace{Name: entry.NamespaceName, UID: types.UID(entry.Name), Deleted: entry.Deleted.UTC(),
				Expires: entry.Expires.UTC(), Objects: entry.Objects, Volumes: slices.Clone(entry.Volumes), Late: entry.Late})
		}
	}
	slices.SortStableFunc(list, func(a, b holtapi.TrashedNamespace) int { return b.Deleted.Compare(a.Deleted) })
	return list
}

// Objects returns the content of a namespace in the trash.
func Objects(v fsm.View, uid types.UID) (holtapi.SavedNamespace, error) {
	var saved holtapi.SavedNamespace
	entry := Entry(v, uid)
	if entry == nil || entry.DeletionTimestamp != nil {
		return saved, ErrNotFound
	}
	pieces := []io.Reader{bytes.NewReader(entry.Data)}
	for _, name := range entry.Parts {
		part, exists := v.Get(PartKey(name))
		if !exists {
			return saved, fmt.Errorf("the trash lacks a part of the namespace %s", entry.NamespaceName)
		}
		pieces = append(pieces, bytes.NewReader(part.Value.(*kinds.TrashRecord).Data))
	}
	content, err := gzip.NewReader(io.MultiReader(pieces...))
	if err == nil {
		err = json.NewDecoder(content).Decode(&saved)
	}
	if err != nil {
		return saved, fmt.Errorf("read the namespace %s from the trash: %w", entry.NamespaceName, err)
	}
	return saved, nil
}
