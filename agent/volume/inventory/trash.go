package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// erasedReason is the reason of the Event about data that has left the trash.
	erasedReason = "VolumeTrashErased"
	// maxSaveInterval is the longest time between two saves of a mark's remaining time.
	maxSaveInterval = 10 * time.Minute
)

// errNeeded means that data in the trash was not erased, because a record has its name.
var errNeeded = errors.New("a volume with this name exists, so the data may be needed; see holt volume list")

var errNotInTrash = errors.New("the data is not in the trash; see holt volume list")

// trashItem is data that has a mark.
type trashItem struct {
	key
	mark
	label volumedata.Label
	// deadline has a monotonic clock reading, so setting the clock does not move it.
	deadline time.Time
	// tracked is when this agent began to count the time.
	tracked time.Time
}

// track keeps trashed in line with a tag that was just read or written. The caller holds mu.
func (i *Inventory) track(k key, t tag) {
	known := i.trashed[k]
	switch {
	case !t.inTrash():
		delete(i.trashed, k)
	case known != nil && known.Deleted.Equal(t.Mark.Deleted):
		known.mark = t.Mark
	default:
		if i.trashed == nil {
			i.trashed = map[key]*trashItem{}
		}
		now := time.Now()
		i.trashed[k] = &trashItem{key: k, mark: t.Mark, label: t.Label, deadline: now.Add(t.Mark.Remaining), tracked: now}
	}
}

// isTrashed reports whether the data had a mark when its tag was last read or written.
func (i *Inventory) isTrashed(k key) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.trashed[k] != nil
}

// trash returns the content of the trash, oldest first.
func (i *Inventory) trash() []trashItem {
	i.mu.Lock()
	defer i.mu.Unlock()
	var items []trashItem
	for item := range maps.Values(i.trashed) {
		items = append(items, *item)
	}
	slices.SortFunc(items, func(a, b trashItem) int { return cmp.Or(a.Deleted.Compare(b.Deleted), cmp.Compare(a.name, b.name)) })
	return items
}

// Put implements sized.Trash.
func (i *Inventory) Put(ctx context.Context, record *copies.VolumeCopies) (kept bool, err error) {
	t := tagOfRecord(record)
	if t.Snapshot || t.Ephemeral {
		return false, nil
	}
	t.RecordDeleted = deletionTime(record.ObjectMeta)
	k := key{transfer.Image, record.Name}
	kept, err = i.put(ctx, k, t, i.dataPath(k))
	if kept {
		i.publishBeforeRelease(ctx)
	}
	return kept, err
}

// PutReplaced implements transfer.Inventory. The data gets a new name, because its volume lives on with other data.
func (i *Inventory) PutReplaced(ctx context.Context, dir string, label volumedata.Label) error {
	if label.Ephemeral {
		return nil
	}
	// The volume's mark is about the data that is arriving. The old data is whole, but the user has given it up.
	label.Incomplete = false
	replaced := tag{Label: label, Mark: mark{Discarded: true}}
	kept, err := i.put(ctx, key{transfer.Directory, "pvc-replaced-" + string(uuid.NewUUID())}, replaced, dir)
	if !kept {
		return err
	}
	if err := datadir.Sync(i.Dirs.Dir); err != nil {
		return err
	}
	i.publishBeforeRelease(ctx) // so that the user's command can say where the data is
	return nil
}

// Has implements sized.Trash.
func (i *Inventory) Has(name string) bool {
	t, _ := i.readTag(key{transfer.Image, name}) // after an error, the image counts as data without a record
	return t.inTrash()
}

// put marks data as trash. It reports false if the caller should erase the data instead, because the trash is off or the
// disk has no room even for the mark. Of t.Mark, it uses only Discarded. The data is at path, and is moved to its place
// if that is elsewhere.
func (i *Inventory) put(ctx context.Context, k key, t tag, path string) (kept bool, err error) {
	setting, err := i.Reader.TrashSetting(ctx)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("check whether the trash is on: %w", err)
	}
	keep, err := volumedata.KeepOf(setting)
	if err != nil {
		i.Log.Warn("using the default time for the trash", "error", err)
	}
	t.Mark.Deleted = time.Now().Round(0)
	t.Mark.Remaining = keep
	t.Mark.Bytes = volume.DiskUsage(ctx, path)

	written := func() bool {
		i.mu.Lock()
		defer i.mu.Unlock()
		stored, _ := i.readTag(k) // an unreadable tag only loses this time
		t.Claimed = stored.Claimed
		err = i.writeTag(k, t)
		// Move the data while holding mu, or the tag would be removed as an orphan. After a crash in between, it is one.
		if err == nil && path != i.dataPath(k) {
			err = os.Rename(path, i.dataPath(k))
		}
		return !datadir.IsFull(err)
	}
	i.MakeRoom(ctx, i.dataPath(k), written)
	if datadir.IsFull(err) {
		i.Event(corev1.EventTypeWarning, erasedReason, fmt.Sprintf("Erasing %s without keeping it in the trash, because the disk is full",
			title(k, t.Label)))
		return false, nil
	}
	return err == nil, err
}

func title(k key, label volumedata.Label) string {
	if label.Claim == "" {
		return "the deleted volume " + k.name
	}
	return fmt.Sprintf("the deleted volume %s of PVC %s/%s", k.name, label.Namespace, label.Claim)
}

// Bytes implements sized.Trash.
func (i *Inventory) Bytes(dir string) (sum int64) {
	for _, item := range i.trashBeside(dir) {
		sum += item.Bytes
	}
	return sum
}

// MakeRoom implements sized.Trash. It calls enough at least once, and after each erasure.
func (i *Inventory) MakeRoom(ctx context.Context, dir string, enough func() bool) {
	if enough() {
		return
	}
	i.makingRoom.Lock()
	defer i.makingRoom.Unlock()
	if enough() { // another caller has just erased something
		return
	}
	for _, item := range inOrderOfErasure(i.trashBeside(dir)) {
		err := i.eraseTrash(ctx, item.key)
		if errors.Is(err, errNoAnswer) { // the caller may have to evict a pod, and cannot wait for each volume in turn
			return
		}
		if err != nil {
			i.Log.Debug("cannot erase a volume from the trash", "volume", item.name, "error", err)
			continue
		}
		i.Event(corev1.EventTypeWarning, erasedReason, fmt.Sprintf("Erased %s from the trash early, because the node is short of disk space",
			title(item.key, item.label)))
		if enough() {
			return
		}
	}
}

// inOrderOfErasure reorders items, which must be oldest first. Each item is the oldest of the namespace that has the most left
// in the trash, so that one namespace's deletions cannot push out the data of the others.
func inOrderOfErasure(items []trashItem) []trashItem {
	bytes := map[string]int64{}
	for _, item := range items {
		bytes[item.label.Namespace] += item.Bytes
	}
	remaining := map[key]int64{} // what the item's namespace has in the trash when it is the item's turn
	for _, item := range items {
		remaining[item.key] = bytes[item.label.Namespace]
		bytes[item.label.Namespace] -= item.Bytes
	}
	slices.SortStableFunc(items, func(a, b trashItem) int { return cmp.Compare(remaining[b.key], remaining[a.key]) })
	return items
}

// trashBeside returns the trash on the file system that has path, or would have it, oldest first.
func (i *Inventory) trashBeside(path string) []trashItem {
	items := i.trash()
	if len(items) == 0 {
		return nil
	}
	device, known := deviceOf(path)
	return slices.DeleteFunc(items, func(item trashItem) bool {
		other, otherKnown := deviceOf(i.dataPath(item.key))
		return !known || !otherKnown || other != device
	})
}

func deviceOf(path string) (device uint64, known bool) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		info, err = os.Stat(filepath.Dir(path))
	}
	if err != nil {
		return 0, false
	}
	return uint64(info.Sys().(*syscall.Stat_t).Dev), true
}

// keepRestored takes data out of the trash if a restore has undone its deletion, but has pointed its record to another node.
// With its mark, the data could be erased as soon as that record is gone. This is only right after a restore, because at other
// times such a record may be a replicated volume that is still being deleted.
func (i *Inventory) keepRestored(ctx context.Context) error {
	for _, item := range i.trash() {
		where, err := i.reference(ctx, item.key)
		if err != nil {
			return err
		}
		if where != elsewhere || item.Discarded {
			continue
		}
		if err := i.Keep(item.kind, item.name); err != nil {
			i.Log.Warn("cannot take a restored volume out of the trash; it is safe while its record exists", "volume", item.name, "error", err)
		}
	}
	return nil
}

// tidyTrash erases the data whose time is up, and makes room on a disk that is almost full. It reports whether the trash
// has changed.
func (i *Inventory) tidyTrash(ctx context.Context) (changed bool) {
	before := i.trash()
	for _, item := range before {
		if time.Until(item.deadline) > 0 {
			i.saveRemaining(item.key)
			continue
		}
		err := i.eraseTrash(ctx, item.key)
		if errors.Is(err, errNoAnswer) { // each further volume would wait for the same timeout
			break
		}
		if err != nil {
			i.Log.Debug("cannot erase an expired volume from the trash; will retry", "volume", item.name, "error", err)
			continue
		}
		i.Event(corev1.EventTypeNormal, erasedReason, fmt.Sprintf("Erased %s, because its time in the trash is up", title(item.key, item.label)))
	}
	if len(before) == 0 {
		return false
	}
	for _, dir := range []string{i.Dirs.Dir, i.Images.Dir("")} {
		i.MakeRoom(ctx, dir, func() bool { return hasRoom(dir) })
	}
	return len(i.trash()) != len(before)
}

// hasRoom reports whether 1% of the disk of dir is free. Above that, the eviction manager decides when the trash gives way,
// because only it knows whether a volume that is filling the disk can be stopped instead. If the disk cannot be measured, it
// counts as having room, so that an error erases nothing.
func hasRoom(dir string) bool {
	free, size, err := datadir.Space(dir)
	return err != nil || free >= size/100
}

// saveInterval is short at first, so that the data also expires if the agent keeps restarting or crashing. It then grows to
// spare the disk.
func (item *trashItem) saveInterval() time.Duration {
	return min(max(time.Since(item.tracked)/10, Interval/2), maxSaveInterval)
}

// saveRemaining updates the time that a mark has left, if it is saveInterval out of date. If that fails, the data only stays
// longer after a restart.
func (i *Inventory) saveRemaining(k key) {
	i.mu.Lock()
	defer i.mu.Unlock()
	item := i.trashed[k]
	if item == nil || item.Remaining-time.Until(item.deadline) < item.saveInterval() {
		return
	}
	t, err := i.readTag(k)
	if err == nil && t.inTrash() {
		t.Mark.Remaining = time.Until(item.deadline)
		err = i.writeTag(k, t)
	}
	if err != nil {
		i.Log.Debug("cannot save the age of a volume in the trash", "volume", k.name, "error", err)
	}
}

// eraseTrash erases data that has a mark, unless a record may need it.
func (i *Inventory) eraseTrash(ctx context.Context, k key) error {
	// Hold the volume before asking the server. A pod that starts later has to wait, and an earlier one implies a record.
	release, err := i.Transfers.Hold(k.name, "emptying the trash")
	if err != nil {
		return err
	}
	defer release()
	t, err := i.readTag(k)
	if err != nil {
		return err
	}
	if !t.inTrash() {
		return errNotInTrash
	}
	where, err := i.reference(ctx, k)
	if err != nil {
		return err
	}
	if where == here || where == elsewhere && !t.Mark.Discarded {
		return errNeeded
	}
	return i.erase(ctx, k)
}

// erase removes data and its tag. The caller holds the volume.
func (i *Inventory) erase(ctx context.Context, k key) error {
	var err error
	if k.isImage() {
		err = i.Images.Erase(ctx, k.name)
	} else {
		err = i.Dirs.Remove(k.name)
	}
	if err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.removeTag(k)
}
