package inventory

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/plaintext"
)

// maxProblemLength keeps the errors of a failing disk from filling the report.
const maxProblemLength = 500

// releaseTimeout is the longest that a deletion waits for its report.
const releaseTimeout = 5 * time.Second

// disk is what one scan has found.
type disk struct {
	dirs   map[string]bool
	images map[string]sized.Stored
	// err is set if the scan is incomplete.
	err error
}

// keys has a fixed order, so that the same errors always make the same report.
func (d disk) keys() (all []key) {
	for _, name := range slices.Sorted(maps.Keys(d.dirs)) {
		all = append(all, key{transfer.Directory, name})
	}
	for _, name := range slices.Sorted(maps.Keys(d.images)) {
		all = append(all, key{transfer.Image, name})
	}
	return all
}

func (i *Inventory) scan() disk {
	found := disk{dirs: map[string]bool{}, images: map[string]sized.Stored{}}
	entries, dirsErr := os.ReadDir(i.Dirs.Dir)
	if errors.Is(dirsErr, fs.ErrNotExist) {
		dirsErr = nil
	}
	for _, e := range entries {
		if volumedata.ValidName(e.Name()) && i.isDir(e) {
			found.dirs[e.Name()] = true
		}
	}
	images, imagesErr := i.Images.Scan()
	for _, stored := range images {
		if volumedata.ValidName(stored.Name) {
			found.images[stored.Name] = stored
		}
	}
	found.err = errors.Join(dirsErr, imagesErr)
	return found
}

// isDir follows a symbolic link, as the mount of a volume does.
func (i *Inventory) isDir(e fs.DirEntry) bool {
	if e.Type() != fs.ModeSymlink {
		return e.IsDir()
	}
	info, err := os.Stat(i.dataPath(key{transfer.Directory, e.Name()}))
	return err == nil && info.IsDir()
}

// publish writes the report if the Node has a different one. The caches may be behind a restore, so before it writes, it
// reads the records from a server and looks at the disk again.
func (i *Inventory) publish(ctx context.Context, found disk) error {
	node := i.CachedNode()
	if node == nil || node.Annotations[volumedata.ReportAnnotation] == i.compare(found, i.Cached()).Encode() {
		return nil
	}
	return i.publishFresh(ctx, node.Annotations[volumedata.ReportAnnotation])
}

// publishBeforeRelease reports data whose record the agent is about to release. In the other order, neither a record nor the
// report would show the data for a moment, and a restore would take it for erased. A deletion has to work even if the servers
// accept no other write, so a failure is only logged, and left to Update.
func (i *Inventory) publishBeforeRelease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- i.publishFresh(ctx, "") }() // it may have to wait for another report, which has no timeout
	var err error
	select {
	case err = <-result:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		i.Log.Warn("cannot report the data of a deleted volume; will retry", "error", err)
	}
}

// publishFresh writes the report without relying on a cache, unless it is equal to published. Callers that have waited for
// their turn together share one report.
func (i *Inventory) publishFresh(ctx context.Context, published string) error {
	request := i.reportRequests.Add(1)
	i.publishing.Lock()
	defer i.publishing.Unlock()
	if request <= i.answeredRequests {
		return nil
	}
	waiting := i.reportRequests.Load() // their changes come before the scan below
	if i.followsRestore() {            // the new report removes the only sign of the restore, so this has to come first
		if err := i.keepRestored(ctx); err != nil {
			return err
		}
	}
	records, err := i.Reader.Records(ctx)
	if err != nil {
		return err
	}
	text := i.compare(i.scan(), records).Encode()
	if text == published {
		return nil
	}
	if err := i.Writer.Report(ctx, text); err != nil {
		return err
	}
	i.answeredRequests = waiting
	return nil
}

// followsRestore reports whether a restore has replaced the Node's report. A Node that is newer than the backup has lost it.
func (i *Inventory) followsRestore() bool {
	node := i.CachedNode()
	if node == nil {
		return false
	}
	report, reported := volumedata.ReportOf(node)
	return !reported || !report.Restored.IsZero()
}

// compare returns the differences between the disk and the records. Data that will outlive a deleted record already counts as
// a difference, so that it can be reported before the record is released.
func (i *Inventory) compare(found disk, records Records) volumedata.Report {
	var report volumedata.Report
	recorded := map[key]bool{}
	for _, pv := range records.Volumes {
		// The volume has another path if the agent's data directory was moved.
		k := key{transfer.Directory, pv.Name}
		wasFound := found.dirs[pv.Name] && pv.Spec.Local.Path == i.dataPath(k)
		gone := !wasFound && isGone(pv.Spec.Local.Path)
		releasing := i.awaitsReclaim(pv) && (isRetained(pv) || i.isTrashed(k))
		recorded[k] = !gone && !releasing
		created := pv.Annotations[localvolume.MadeAnnotation] != ""
		if created && gone && pv.DeletionTimestamp == nil {
			report.Missing = append(report.Missing, pv.Name)
		}
	}
	for _, record := range records.Copies {
		stored, exists := found.images[record.Name]
		k := key{transfer.Image, record.Name}
		releasing := record.DeletionTimestamp != nil && i.isTrashed(k)
		recorded[k] = !releasing && !i.mayBeOtherData(stored, record)
		created := usesImage(record, i.Node) && record.Spec.On(i.Node).Size > 0
		if created && record.DeletionTimestamp == nil && !exists && found.err == nil {
			report.Missing = append(report.Missing, record.Name)
		}
	}

	errs := []error{found.err}
	for _, k := range found.keys() {
		// A move that is settled during the scan removes its directory before it stops being Leaving.
		if recorded[k] || !k.isImage() && i.Transfers.Leaving(k.name) || isGone(i.dataPath(k)) {
			continue
		}
		data, err := i.describe(k, found)
		errs = append(errs, err)
		report.Data = append(report.Data, data)
	}
	if err := errors.Join(errs...); err != nil {
		report.Problem = plaintext.ShortLine(err.Error(), maxProblemLength)
	}
	slices.Sort(report.Missing)
	slices.SortFunc(report.Data, byImportance)
	return report
}

// isGone returns true only if the path is certainly missing.
func isGone(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// mayBeOtherData reports whether an image is worth reporting although the record has a copy on the node. The copies that an
// ordinary move or resync creates and removes are not, unless they may be all that is left.
func (i *Inventory) mayBeOtherData(stored sized.Stored, record *copies.VolumeCopies) bool {
	isLost := func(c copies.Copy) bool { return c.State != copies.Retired && (c.Failed || !i.CachedHasNode(c.Node)) }
	switch {
	case usesImage(record, i.Node):
		return false
	case stored.Unclaimed:
		return true
	case record.Spec.Mirror == nil:
		return !stored.InTransit || slices.ContainsFunc(record.Spec.Copies, isLost)
	}
	own := record.Spec.On(i.Node)
	retired := own != nil && own.State == copies.Retired
	return record.Spec.Mirror.Restored || retired && slices.ContainsFunc(record.Spec.Copies, isLost)
}

// byImportance puts the trash last, and its oldest data at the very end, because a large report is cut off there.
func byImportance(a, b volumedata.Data) int {
	switch {
	case a.InTrash() && !b.InTrash():
		return 1
	case b.InTrash() && !a.InTrash():
		return -1
	}
	return cmp.Or(b.Deleted.Compare(a.Deleted), cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Kind, b.Kind))
}

// describe returns the report's entry for some data. The entry is usable even if there is an error.
func (i *Inventory) describe(k key, found disk) (volumedata.Data, error) {
	i.mu.Lock()
	t, tagErr := i.readTag(k)
	if tagErr == nil {
		i.track(k, t) // a request may come before the first Update
	}
	data := volumedata.Data{Volume: k.name, Kind: k.kind, Label: t.Label,
		RecordDeleted: t.RecordDeleted, Unclaimed: t.Unclaimed, Claimed: t.Claimed}
	if item := i.trashed[k]; item != nil {
		data.Deleted = reportedTime(item.Deleted)
		data.Used = item.Bytes
		data.Discarded = item.Discarded
		data.Expires = reportedTime(item.deadline)
	}
	i.mu.Unlock()
	if !k.isImage() {
		return data, tagErr
	}

	stored := found.images[k.name]
	data.Image = &volumedata.Image{ID: stored.ID, Size: stored.Size, FSType: t.FSType, Replica: stored.Mirrored, Snapshot: t.Snapshot}
	// Only the node that has formatted or grown the volume has its capacity in the state. A record without one allows formatting.
	data.Image.Capacity = max(stored.Capacity, min(t.Capacity, stored.Size))
	if t.Block || t.FSType != "" { // the user of a block volume may have created a file system in it
		return data, tagErr
	}
	fsType, typeErr := diskimage.TypeOf(i.dataPath(k))
	data.Image.FSType = fsType
	if errors.Is(typeErr, fs.ErrNotExist) || errors.Is(typeErr, io.EOF) { // it has just been erased, or is too short for one
		typeErr = nil
	}
	return data, errors.Join(tagErr, typeErr)
}
