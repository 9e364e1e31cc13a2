package inventory

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// LabelsDir is the name of the directory, beside the local volumes, that has their tags.
	LabelsDir = ".labels"
	// labelFile is the tag in the directory of a disk image.
	labelFile = "label.json"
)

// tag is what the node remembers about a volume for the time when its record is gone. It is stored as JSON, so the keys must
// not change.
type tag struct {
	volumedata.Label
	// Block, Snapshot, FSType and Capacity describe a disk image. A replica that is behind may not show its file system.
	Block    bool   `json:"block,omitempty"`
	Snapshot bool   `json:"snapshot,omitempty"`
	FSType   string `json:"fsType,omitempty"`
	Capacity int64  `json:"capacity,omitempty"`
	// RecordDeleted and Unclaimed are as in volumedata.Data. They are cleared when a record uses the data again.
	RecordDeleted time.Time `json:"recordDeleted,omitzero"`
	Unclaimed     time.Time `json:"unclaimed,omitzero"`
	// Claimed is as in volumedata.Data. It stays when the record is gone.
	Claimed time.Time `json:"claimed,omitzero"`
	// Mark is zero unless the data is in the trash.
	Mark mark `json:"trash,omitzero"`
}

// mark puts data in the trash.
type mark struct {
	Deleted time.Time `json:"deleted"`
	// Remaining is how much longer an agent has to run before the data expires.
	Remaining time.Duration `json:"remaining"`
	// Bytes is the disk space that erasing the data frees.
	Bytes int64 `json:"bytes"`
	// Discarded is set if a user has rejected or replaced this copy, so that a record on another node does not protect it.
	Discarded bool `json:"discarded,omitempty"`
}

func (t tag) inTrash() bool { return !t.Mark.Deleted.IsZero() }

// wasOutOfUse reports whether the tag was written while no pod could use the data.
func (t tag) wasOutOfUse() bool {
	return t.inTrash() || t.Outdated || !t.Unclaimed.IsZero() || !t.RecordDeleted.IsZero()
}

func tagOfRecord(record *copies.VolumeCopies) tag {
	spec := &record.Spec
	label := volumedata.LabelOfRecord(record)
	label.Outdated = record.Annotations[volumedata.LastUsedOnAnnotation] != ""
	return tag{Label: label, Block: spec.FSType == "", Snapshot: spec.Snapshot, FSType: spec.FSType, Capacity: spec.Capacity}
}

func (k key) isImage() bool { return k.kind == transfer.Image }

// dataPath returns the directory or the file that has the data.
func (i *Inventory) dataPath(k key) string {
	if k.isImage() {
		return i.Images.ImagePath(k.name)
	}
	return filepath.Join(i.Dirs.Dir, k.name)
}

func (i *Inventory) tagPath(k key) string {
	if k.isImage() {
		return filepath.Join(i.Images.Dir(k.name), labelFile)
	}
	return dirTagPath(i.dataPath(k))
}

func dirTagPath(dir string) string {
	return filepath.Join(filepath.Dir(dir), LabelsDir, filepath.Base(dir)+".json")
}

// Note describes some data, for a command that runs without the agent.
type Note struct {
	Text               string
	InTrash, Ephemeral bool
}

// ReadNote describes the data in the directory of a local volume or of a disk image. tagged is false if no agent has left a
// readable tag for it.
func ReadNote(kind transfer.Kind, dir string) (note Note, tagged bool) {
	path := dirTagPath(dir)
	if kind == transfer.Image {
		path = filepath.Join(dir, labelFile)
	}
	t, err := readTagFile(path)
	if err != nil || t == (tag{}) {
		return Note{}, false
	}
	var parts []string
	if volumedata.ValidName(t.Namespace) && volumedata.ValidName(t.Claim) {
		parts = append(parts, "last used by claim "+t.Namespace+"/"+t.Claim)
	}
	if t.inTrash() {
		parts = append(parts, "in the trash")
	}
	return Note{Text: strings.Join(parts, "; "), InTrash: t.inTrash(), Ephemeral: t.Ephemeral}, true
}

func (i *Inventory) readTag(k key) (tag, error) { return readTagFile(i.tagPath(k)) }

// readTagFile returns the zero tag if the file is missing or damaged. Such data has no mark, so it is never erased.
func readTagFile(path string) (tag, error) {
	var t tag
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return tag{}, nil
	}
	if err != nil {
		return tag{}, err
	}
	if err := json.Unmarshal(data, &t); err != nil {
		return tag{}, nil
	}
	return t, nil
}

// writeTag durably stores a tag. The caller holds mu.
func (i *Inventory) writeTag(k key, t tag) error { return i.storeTag(k, t, datadir.WriteFile) }

func (i *Inventory) storeTag(k key, t tag, write func(path string, data []byte) error) error {
	data, err := json.Marshal(t)
	if err != nil {
		return err
	}
	if !k.isImage() {
		if err := os.MkdirAll(filepath.Dir(i.tagPath(k)), 0o700); err != nil {
			return err
		}
	}
	if err := write(i.tagPath(k), data); err != nil {
		return err
	}
	i.track(k, t)
	delete(i.unnoted, k)
	return nil
}

// removeTag removes a tag, which works on a full disk too. The caller holds mu.
func (i *Inventory) removeTag(k key) error {
	err := os.Remove(i.tagPath(k))
	if err == nil {
		err = datadir.Sync(filepath.Dir(i.tagPath(k)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	delete(i.trashed, k)
	delete(i.unnoted, k)
	return nil
}

// Keep takes a volume's data out of the trash, if it is there.
func (i *Inventory) Keep(kind transfer.Kind, name string) error {
	k := key{kind, name}
	i.mu.Lock()
	defer i.mu.Unlock()
	t, err := i.readTag(k)
	if err != nil || !t.inTrash() {
		return err
	}
	t.Mark = mark{}
	return i.unmark(k, t)
}

// unmark replaces a tag that has a mark with t, even on a full disk. The caller holds mu.
func (i *Inventory) unmark(k key, t tag) error {
	if err := i.writeTag(k, t); err != nil {
		return i.removeTag(k) // the data matters more than its label
	}
	return nil
}

// updateTags labels the data that a record uses, which also takes it out of the trash. It forgets data that is gone.
func (i *Inventory) updateTags(found disk) {
	records := i.Cached()
	desired := i.desiredTags(records)
	var errs []error
	for _, k := range found.keys() {
		errs = append(errs, i.updateTag(k, desired))
	}
	for _, data := range i.compare(found, records).Data {
		errs = append(errs, i.noteUnclaimed(key{data.Kind, data.Volume}))
	}
	errs = append(errs, i.removeOrphanedTags())
	if err := errors.Join(errs...); err != nil {
		i.Log.Debug("cannot update the labels of some volumes; will retry", "error", err)
	}
}

// updateTag takes mu for just one volume, because every pod that starts has to wait for it.
func (i *Inventory) updateTag(k key, desired map[key]tag) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	stored, err := i.readTag(k)
	if err != nil {
		return err
	}
	i.track(k, stored)
	want, inUse := desired[k]
	if inUse && stored.inTrash() {
		// Read the records again while holding mu. An older record would remove the mark that its deletion has just set.
		want, inUse = i.desiredTags(i.Cached())[k]
	}
	if want.Label == (volumedata.Label{}) { // the leader has not labeled the record yet
		want.Label = stored.Label
	}
	want.Claimed = stored.Claimed
	isNewlyClaimed := stored.Claimed.IsZero() || stored.wasOutOfUse() || i.unnoted[k]
	if isNewlyClaimed && !want.Outdated {
		want.Claimed = time.Now().UTC().Truncate(time.Millisecond)
	}
	switch {
	case !inUse || want == stored:
		return nil
	case stored.inTrash():
		return i.unmark(k, want)
	}
	return i.storeTag(k, want, datadir.Put) // if a power cut damages the label, the next agent writes it again
}

// noteUnclaimed stores when the data of a claim was first seen without a record. Data without a label gets no tag, because
// holt reset takes a tag as proof that a directory is Holt's.
func (i *Inventory) noteUnclaimed(k key) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	t, err := i.readTag(k)
	if err != nil || t.Claim == "" || t.inTrash() || !t.Unclaimed.IsZero() {
		return err
	}
	if i.unnoted == nil {
		i.unnoted = map[key]bool{}
	}
	i.unnoted[k] = true // until the write has succeeded
	t.Unclaimed = reportedTime(time.Now())
	return i.writeTag(k, t)
}

// reportedTime returns a time with the precision that reports have.
func reportedTime(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// deletionTime returns the zero time for a record that is not being deleted.
func deletionTime(record metav1.ObjectMeta) time.Time {
	if record.DeletionTimestamp == nil {
		return time.Time{}
	}
	return reportedTime(record.DeletionTimestamp.Time)
}

// desiredTags returns the tags of the data that is in use and not being deleted.
func (i *Inventory) desiredTags(records Records) map[key]tag {
	desired := map[key]tag{}
	for _, pv := range records.Volumes {
		if pv.DeletionTimestamp == nil {
			desired[key{transfer.Directory, pv.Name}] = tag{Label: volumedata.LabelOf(pv)}
		}
	}
	for _, record := range records.Copies {
		if record.DeletionTimestamp == nil && usesImage(record, i.Node) {
			desired[key{transfer.Image, record.Name}] = tagOfRecord(record)
		}
	}
	return desired
}

// usesImage reports whether the record relies on the data in the node's disk image.
func usesImage(record *copies.VolumeCopies, node string) bool {
	own := record.Spec.On(node)
	if own == nil {
		return false
	}
	isReplica := record.Spec.Mirror != nil && own.State != copies.Retired && own.Size > 0
	return own.State == copies.Current || isReplica
}

// removeOrphanedTags removes the tags whose data is certainly gone.
func (i *Inventory) removeOrphanedTags() error {
	entries, err := os.ReadDir(filepath.Join(i.Dirs.Dir, LabelsDir))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	var tagged []key
	for _, e := range entries {
		if name, isTag := strings.CutSuffix(e.Name(), ".json"); isTag {
			tagged = append(tagged, key{transfer.Directory, name})
		}
	}
	for _, item := range i.trash() {
		tagged = append(tagged, item.key)
	}
	for _, k := range tagged {
		err = errors.Join(err, i.removeIfOrphaned(k))
	}
	return err
}

func (i *Inventory) removeIfOrphaned(k key) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if _, err := os.Lstat(i.dataPath(k)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return i.removeTag(k)
}
