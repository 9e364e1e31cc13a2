package image

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/imagefile"
)

const (
	maxMetadata = imagefile.MaxMetadata
	// maxLayers is the kernel's bound on the lower folders of an overlay (OVL_MAX_STACK).
	maxLayers = 500
	// parallelLayers bounds the layers of one image that are fetched and unpacked at once.
	parallelLayers = 3
	// parallelAll bounds those of all images together: each takes some megabytes of memory.
	parallelAll = 12
)

// layerSource is where a layer comes from.
type layerSource struct {
	diffID digest.Digest
	// registry is the host that sends the layer; empty for archives.
	registry string
	// attempts is how often a layer is opened that turns out corrupt; zero is once.
	attempts int
	// open gives the layer, compressed or not; the reader verifies the digest of what it reads, if one is known.
	open func(context.Context) (io.ReadCloser, error)
}

// plan is an image that is ready to be installed.
type plan struct {
	id     string
	digest string
	names  []string
	config ociv1.ImageConfig
	chain  []string
	pinned bool
	access []access      // how a registry gave it
	layers []layerSource // the caller of newPlan fills in open
}

// newPlan reads a configuration whose digest is verified.
func newPlan(config []byte) (*plan, error) {
	var c ociv1.Image
	if err := json.Unmarshal(config, &c); err != nil {
		return nil, fmt.Errorf("%w: configuration: %w", ErrCorrupt, err)
	}
	if (c.OS != "" && c.OS != "linux") || (c.Architecture != "" && c.Architecture != runtime.GOARCH) {
		return nil, fmt.Errorf("%w: it is for %s/%s, this node is linux/%s", ErrPlatform, c.OS, c.Architecture, runtime.GOARCH)
	}
	if len(c.RootFS.DiffIDs) > maxLayers {
		return nil, fmt.Errorf("%w: %d layers, overlayfs takes %d", ErrTooLarge, len(c.RootFS.DiffIDs), maxLayers)
	}
	p := &plan{id: digest.FromBytes(config).String(), config: c.Config}
	for _, d := range c.RootFS.DiffIDs {
		if err := imagefile.CheckDigest(d); err != nil {
			return nil, err
		}
		p.layers = append(p.layers, layerSource{diffID: d})
	}
	for _, id := range identity.ChainIDs(slices.Clone(c.RootFS.DiffIDs)) {
		p.chain = append(p.chain, id.String())
	}
	return p, nil
}

// install unpacks what is missing of a plan, several layers at once, and writes the image's record.
func (s *Store) install(ctx context.Context, p *plan) (Image, error) {
	unpin := sync.OnceFunc(s.catalog.pin(p.chain))
	defer unpin()
	b := newBudget(s.opts)
	sizes := make([]int64, len(p.layers))
	group, working := errgroup.WithContext(ctx)
	places := make(chan struct{}, parallelLayers)
	below := make(chan struct{})
	close(below)
	// Places are taken from the lowest layer on. A layer waits for those below it, in this pull or in another, and
	// they have their places before it: so nothing waits in a circle.
	for i := range p.layers {
		if !take(working, places) || !take(working, s.places) {
			break
		}
		u := unpacking{chain: p.chain[:i+1], source: p.layers[i], budget: b, below: below, done: make(chan struct{}),
			leave: sync.OnceFunc(func() {
				<-places
				<-s.places
			})}
		below = u.done
		group.Go(func() error {
			defer u.leave()
			info, err := s.layers.ensure(working, u)
			if err != nil {
				return fmt.Errorf("layer %d of %d: %w", i+1, len(p.layers), err)
			}
			sizes[i] = info.Size
			close(u.done)
			return nil
		})
	}
	if err := errors.Join(group.Wait(), context.Cause(ctx)); err != nil {
		if errors.Is(err, unix.ENOSPC) {
			unpin()
			_, swept := s.catalog.sweep()
			err = errors.Join(err, swept)
		}
		return Image{}, err // layers that are there stay for the next attempt
	}
	var size int64
	for _, n := range sizes {
		size += n
	}
	return s.catalog.keep(record{ID: p.id, Digest: p.digest, Names: p.names, Size: size, Config: p.config, Layers: p.chain,
		Pinned: p.pinned, Access: p.access})
}

func take(ctx context.Context, places chan struct{}) bool {
	select {
	case places <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// choose picks the manifest for this node. Entries without a platform count only if there is nothing better:
// their configuration will tell. Among variants, the oldest runs on the most processors: v8.2 comes before v9.
func choose(entries []ociv1.Descriptor) (ociv1.Descriptor, error) {
	best := ociv1.Descriptor{}
	found := -1
	for _, d := range entries {
		if rank := suits(d); rank > found || rank == otherVariant && found == rank && d.Platform.Variant < best.Platform.Variant {
			best = d
			found = rank
		}
	}
	if found < 0 {
		return best, fmt.Errorf("%w: it has no variant for linux/%s", ErrPlatform, runtime.GOARCH)
	}
	return best, imagefile.CheckDigest(best.Digest)
}

// otherVariant is the rank of a variant that may need a newer processor.
const otherVariant = 1

// suits ranks an index entry for this node: negative means that it does not run here.
func suits(d ociv1.Descriptor) int {
	switch {
	case imagefile.IsAttestation(d):
		return -1
	case d.Platform == nil:
		return 0
	case d.Platform.OS != "linux" || d.Platform.Architecture != runtime.GOARCH:
		return -1
	case d.Platform.Variant == "" || d.Platform.Architecture == "arm64" && d.Platform.Variant == "v8":
		return 2
	}
	return otherVariant
}
