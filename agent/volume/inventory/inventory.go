package inventory

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

// Interval is how often the caller should run Update if nothing has changed, so that a change on the disk is noticed.
const Interval = 10 * time.Second

// Images gives access to the node's disk images. A sized.Manager implements it.
type Images interface {
	Scan() ([]sized.Stored, error)
	Dir(name string) string
	ImagePath(name string) string
	Erase(ctx context.Context, name string) error
}

// Transfers is the part of a transfer.Service that keeps pods and commands away from a volume.
type Transfers interface {
	Hold(name, purpose string) (release func(), err error)
	Leaving(name string) bool
}

// Records are the records that have data on this node.
type Records struct {
	Volumes []*corev1.PersistentVolume
	Copies  []*copies.VolumeCopies
}

// Inventory looks after the volumes of one node. All exported fields are set before its first use.
type Inventory struct {
	Node      string
	Dirs      volume.LocalDirs
	Images    Images
	Transfers Transfers
	Reader    Reader
	Writer    Writer
	// RenameImage gives another name to a disk image without a record, and fails if that name is taken.
	RenameImage func(ctx context.Context, name, to string) error
	// Cached returns the records without a request. They may be out of date.
	Cached func() Records
	// CachedNode returns the agent's Node without a request, or nil.
	CachedNode func() *corev1.Node
	// CachedHasNode reports without a request whether the cluster has a Node with this name.
	CachedHasNode func(name string) bool
	// Event records an Event about the Node.
	Event func(kind, reason, message string)
	Log   *slog.Logger

	publishing sync.Mutex // held while a report is computed and written, so that an older one cannot overtake it
	makingRoom sync.Mutex // held while trash is erased for its space, so that two callers do not both erase for one shortage

	reportRequests   atomic.Int64 // counts the calls of publishFresh
	answeredRequests int64        // how many of them the last written report covers; guarded by publishing

	mu      sync.Mutex         // held while a tag is read, changed and written
	trashed map[key]*trashItem // the data that has a mark; guarded by mu
	unnoted map[key]bool       // the unclaimed data whose tag could not be written; guarded by mu
}

// key identifies one directory or disk image.
type key struct {
	kind transfer.Kind
	name string
}

// Update brings the tags, the trash and the report up to date. It returns the error of the report. Other failures are
// logged, and the next call tries again.
func (i *Inventory) Update(ctx context.Context) error {
	found := i.scan()
	i.updateTags(found)
	// Report first, because erasing a large directory can take minutes.
	err := i.publish(ctx, found)
	if err := i.Dirs.FinishRemovals(); err != nil {
		i.Log.Warn("cannot finish removing a local volume; will retry", "error", err)
	}
	if i.tidyTrash(ctx) {
		return i.publish(ctx, i.scan())
	}
	return err
}
