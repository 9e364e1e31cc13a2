package namespacetrash

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/trashed"
)

const (
	// maxBytes limits the compressed objects of all namespaces in the trash, and maxEntries their number.
	maxBytes   = 64 << 20
	maxEntries = 1000
	// partSize keeps each write small enough not to hold up the others.
	partSize = 512 << 10
	// listItemSize is about what a blob or a volume adds to an entry.
	listItemSize = 100
)

// keepTime returns how long a namespace that is deleted now stays in the trash, or zero if it is not saved.
func keepTime(v fsm.View) time.Duration {
	setting, isOn := v.Get(fsm.Key{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName})
	if !isOn || !features.Known(v, features.RecoveryPoints) {
		return 0
	}
	keep, _ := volumedata.KeepOf(setting.Value.(*corev1.ConfigMap)) // an invalid setting gives the default, as on the nodes
	return keep
}

// save puts a namespace into the trash, unless there is a reason not to. It may be called again after an error.
func (t *Trash) save(ctx context.Context, d deletion) error {
	v := t.Store.View()
	deleted := *d.namespace.DeletionTimestamp
	keep := keepTime(d.view)
	expires := deleted.Add(keep)
	if keep == 0 || keepTime(v) == 0 || !time.Now().Before(expires) {
		return nil
	}
	// An entry is from another deletion if a restore of the cluster's state has brought the namespace back in between.
	earlier := trashed.Entry(v, d.namespace.UID)
	if earlier != nil && earlier.Deleted.Equal(&deleted) {
		return nil
	}
	saved, err := savednamespace.Capture(d.view, t.Kinds, d.namespace.Name, d.seen)
	if err != nil {
		return err
	}
	if savednamespace.IsBlank(saved) {
		return nil
	}
	data, err := compress(saved)
	if err != nil {
		return err
	}

	entry := &kinds.TrashRecord{
		ObjectMeta:    metav1.ObjectMeta{Namespace: kinds.TrashEntries, Name: string(d.namespace.UID)},
		NamespaceName: d.namespace.Name,
		Deleted:       deleted,
		Expires:       metav1.NewTime(expires),
		Late:          !d.seen.Before(deleted.Add(t.DeletionDelay)),
		Objects:       len(saved.Objects),
		Blobs:         savednamespace.Blobs(d.view, d.namespace.Name),
	}
	for _, pv := range saved.Volumes {
		entry.Volumes = append(entry.Volumes, pv.Name)
	}
	leaving, fits := makeRoom(v, entry, len(data))
	if !fits {
		t.Log.Warn("a deleted namespace does not fit into the trash, so its objects cannot be restored from there",
			"namespace", entry.NamespaceName, "bytes", len(data))
		return nil
	}
	verb := fsm.Create
	if earlier != nil {
		verb = fsm.Update
	}
	if err := t.store(ctx, verb, entry, data); err != nil {
		return err
	}
	// The others leave last, so that a namespace that cannot be saved costs them nothing.
	for _, other := range leaving {
		if err := t.remove(ctx, other, false); err != nil {
			return err
		}
		t.Log.Warn("the trash of namespaces is full, so a namespace has left it early", "namespace", other.NamespaceName, "uid", other.Name)
	}
	return nil
}

func compress(saved holtapi.SavedNamespace) ([]byte, error) {
	var data bytes.Buffer
	w := gzip.NewWriter(&data)
	if err := json.NewEncoder(w).Encode(saved); err != nil {
		return nil, fmt.Errorf("encode the objects: %w", err)
	}
	err := w.Close()
	return data.Bytes(), err
}

// makeRoom returns the entries that must leave so that a new one fits, with data of this size. Those without volumes go first, and among
// them the oldest. A namespace without volumes never displaces one that has some.
func makeRoom(v fsm.View, added *kinds.TrashRecord, size int) (leaving []*kinds.TrashRecord, fits bool) {
	count := 1
	size += sizeOf(added)
	var candidates []*kinds.TrashRecord
	for entry := range trashed.Entries(v) {
		if entry.DeletionTimestamp != nil || entry.Name == added.Name {
			continue
		}
		count++
		size += sizeOf(entry)
		if rank(entry) <= rank(added) {
			candidates = append(candidates, entry)
		}
	}
	isTooMuch := func() bool { return count > maxEntries || size > maxBytes }
	if !isTooMuch() {
		return nil, true
	}
	slices.SortFunc(candidates, func(a, b *kinds.TrashRecord) int { return cmp.Or(rank(a)-rank(b), a.Deleted.Compare(b.Deleted.Time)) })
	for i, entry := range candidates {
		count--
		size -= sizeOf(entry)
		if !isTooMuch() {
			return candidates[:i+1], true
		}
	}
	return nil, false
}

func rank(entry *kinds.TrashRecord) int { return min(len(entry.Volumes), 1) }

func sizeOf(entry *kinds.TrashRecord) int {
	return len(entry.Data) + len(entry.Parts)*partSize + (len(entry.Blobs)+len(entry.Volumes))*listItemSize
}

// store writes the parts, which all have the full size, and then the entry with the rest of the data. The parts get random names,
// so those of an interrupted attempt never mix with them.
func (t *Trash) store(ctx context.Context, verb fsm.Verb, entry *kinds.TrashRecord, data []byte) error {
	first := len(data) % partSize
	entry.Data = data[:first]
	for piece := range slices.Chunk(data[first:], partSize) {
		part := &kinds.TrashRecord{ObjectMeta: metav1.ObjectMeta{Namespace: kinds.TrashParts, Name: rand.Text()}, Data: piece}
		if err := t.put(ctx, fsm.Create, part); err != nil {
			return err
		}
		entry.Parts = append(entry.Parts, part.Name)
	}
	return t.put(ctx, verb, entry)
}

func (t *Trash) put(ctx context.Context, verb fsm.Verb, record *kinds.TrashRecord) error {
	raw, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return t.apply(ctx, fsm.Op{Verb: verb, Resource: kinds.TrashStore, Namespace: record.Namespace, Name: record.Name, Raw: raw})
}
