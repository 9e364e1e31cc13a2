package imagebackup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/registry/replica"
)

const (
	listLayout = "used-20060102T150405Z"
	maxList    = 64 << 20
	// abandonedAfter is how long a half-written file must be unchanged before it counts as left by a crash.
	abandonedAfter = time.Hour
)

// currentList names the list of the present interval.
func (u *Uploader) currentList() string {
	return time.Now().Truncate(u.Interval).UTC().Format(listLayout)
}

// extendList adds the blobs of all manifests, and the extra ones, to a list, and returns the digests that the list then has.
func (d *directory) extendList(ctx context.Context, list string, v fsm.View, extra ...images.Blob) (sets.Set[string], error) {
	used := sets.New[string]()
	if _, exists := d.files[list]; exists {
		if err := d.readList(ctx, list, used); err != nil {
			return nil, err
		}
	}
	for k := range replica.Needed(v) {
		used.Insert(k.Digest)
	}
	for _, b := range extra {
		used.Insert(b.Digest)
	}
	content := strings.Join(sets.List(used), "\n") + "\n"
	return used, d.Write(ctx, list, []byte(content))
}

func (d *directory) readList(ctx context.Context, name string, into sets.Set[string]) error {
	text, err := d.Read(ctx, name, maxList)
	if err != nil {
		return err
	}
	if len(text) == maxList {
		return fmt.Errorf("%s is too large to be a list of blobs: delete that file", d.Address(name))
	}
	into.Insert(strings.Fields(string(text))...)
	return nil
}

// prune keeps the current list, the newest earlier ones, and their blobs. It counts lists instead of hours, so an outage deletes
// nothing. It stops at the first failure, so an unreadable list never causes its blobs to be deleted.
func (u *Uploader) prune(ctx context.Context, d *directory, currentList string, used sets.Set[string]) (err error) {
	lists := 0
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(d.files))) {
		_, parseErr := time.Parse(listLayout, name)
		isEarlierList := parseErr == nil && name != currentList
		isAbandoned := location.IsPartial(name) && time.Since(d.files[name].LastModified) > abandonedAfter
		switch {
		case isEarlierList && lists <= u.Keep:
			lists++
			err = d.readList(ctx, name, used)
		case isEarlierList, isAbandoned:
			err = d.Delete(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	if err := u.addRetained(ctx, d, used); err != nil {
		return err
	}
	return u.removeUnused(ctx, d, used)
}

// removeUnused deletes the blobs that are not in used. It looks at the manifests again before each deletion, because a restore
// of an old backup may have brought some back since the round began.
func (u *Uploader) removeUnused(ctx context.Context, d *directory, used sets.Set[string]) error {
	var checkedRevision uint64
	for _, f := range d.blobFiles() {
		if used.Has(f.digest) {
			continue
		}
		if err := u.Replica.Linearize(ctx); err != nil {
			return err
		}
		v := u.Replica.Store.View()
		if v.Revision() != checkedRevision {
			checkedRevision = v.Revision()
			for k := range replica.Needed(v) {
				used.Insert(k.Digest)
			}
		}
		if used.Has(f.digest) {
			continue
		}
		if err := d.remove(ctx, f); err != nil {
			return err
		}
	}
	return nil
}
