package replica

import (
	"context"
	"iter"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/objects/trashed"
	"github.com/holt-project/holt/server/registry/blobs"
)

// maxFetches bounds the concurrent downloads, each of which may buffer a window of HTTP/2.
const maxFetches = 4

// Server is a member of the Raft group.
type Server struct {
	Name, URL string
	// Alive is true unless gossip considers the server dead.
	Voter, Alive bool
}

// Config describes one server's Replica.
type Config struct {
	Name      string
	Blobs     *blobs.Store
	Store     *fsm.Store
	Linearize func(context.Context) error
	// Servers includes this server. Transport reaches the others.
	Servers   func() []Server
	Transport http.RoundTripper
	Log       *slog.Logger
}

// Replica is one server's part of the pushed images.
type Replica struct {
	Config
	// life is canceled when Run returns. Each fetch holds one of the slots.
	life     context.Context
	end      context.CancelFunc
	fetches  singleflight.Group
	slots    *semaphore.Weighted
	missing  atomic.Pointer[[]Missing]
	restorer atomic.Pointer[Restorer]
	// lastOffer has the time at which each server last asked this one to hold blobs, by the server's name.
	lastOffer sync.Map
}

// New creates a Replica.
func New(cfg Config) *Replica {
	r := &Replica{Config: cfg, slots: semaphore.NewWeighted(maxFetches)}
	r.life, r.end = context.WithCancel(context.Background())
	r.missing.Store(new([]Missing))
	r.SetRestorer(nil)
	return r
}

// Create begins a blob. If it lacks room, the unused blobs are removed early.
func (r *Replica) Create(owner blobs.Owner) (*blobs.Writer, error) {
	return r.Blobs.Create(owner, func(need blobs.Need) { r.sweep(r.life, need) })
}

// Manifests yields all manifests, each with the space of its blobs.
func Manifests(v fsm.View) iter.Seq2[string, *images.Manifest] {
	return func(yield func(string, *images.Manifest) bool) {
		for o := range v.List(images.ManifestStore, "") {
			ns, found := v.Get(fsm.Key{Resource: "namespaces", Name: o.Namespace})
			if found && !yield(string(ns.Value.GetUID()), o.Value.(*images.Manifest)) {
				return
			}
		}
	}
}

// Needed returns the blobs of all manifests, and those of the namespaces in the trash.
func Needed(v fsm.View) map[blobs.Key]bool {
	needed := map[blobs.Key]bool{}
	for space, m := range Manifests(v) {
		for _, b := range m.Spec.Blobs {
			needed[blobs.Key{Space: space, Digest: b.Digest}] = true
		}
	}
	for entry := range trashed.Entries(v) {
		for _, b := range entry.Blobs {
			needed[blobs.Key{Space: entry.Name, Digest: b.Digest}] = true
		}
	}
	return needed
}
