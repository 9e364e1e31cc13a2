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

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/imagefile"
)

const (
	maxMetadata = imagefile.MaxMetadata
	// maxLayers is the kernel's limit on the lower directories of an overlay (OVL_MAX_STACK).
	maxLayers = 500
	// parallelLayers bounds the layers of one image that are fetched and unpacked at once.
	parallelLayers = 3
	// parallelLayersTotal is the same limit across all images, because each layer needs several megabytes of memory.
	parallelLayersTotal = 12
)

// layerSource is where a layer comes from.
type layerSource struct {
	diffID digest.Digest
	// registry is the host that sends the layer; empty for archives.
	registry string
	// attempts is how often to try a layer that turns out to be corrupt. Zero means once.
	attempts int
	// open returns the layer, which may be compressed. The reader verifies the digest, if one is known.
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
	access []access      // the repository and credentials that it was pulled with
	layers []layerSource // the caller of newPlan fills in open
	// topDigest is the digest that a registry has for the name. It differs from digest if that is an index.
	topDigest   string
	healthCheck *holtapi.HealthCheck
}

// newPlan parses an image configuration. The caller must have verified its digest.
func newPlan(config []byte) (*plan, error) {
	var c ociv1.Image
	if err := json.Unmarshal(config, &c); err != nil {
		return nil, fmt.Errorf("%w: configuration: %w", ErrCorrupt, err)
	}
	if (c.OS != "" && c.OS != "linux") || (c.Architecture != "" && c.Architecture != runtime.GOARCH) {
		return nil, fmt.Errorf("%w: it was built for %s/%s, but this node is linux/%s", ErrPlatform, c.OS, c.Architecture, runtime.GOARCH)
	}
	if len(c.RootFS.DiffIDs) > maxLayers {
		return nil, fmt.Errorf("%w: it has %d layers, but overlayfs supports at most %d", ErrTooLarge, len(c.RootFS.DiffIDs), maxLayers)
	}
	p := &plan{id: digest.FromBytes(config).String(), config: c.Config, healthCheck: holtapi.HealthCheckOf(config)}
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

// install unpacks the plan's missing layers, several at a time, and writes the image's record.
func (s *Store) install(ctx context.Context, p *plan) (Image, error) {
	unpin := sync.OnceFunc(s.catalog.pin(p.chain))
	defer unpin()
	b := newBudget(s.opts)
	sizes := make([]int64, len(p.layers))
	group, groupCtx := errgroup.WithContext(ctx)
	slots := make(chan struct{}, parallelLayers)
	below := make(chan struct{})
	close(below)
	// Slots are acquired from the lowest layer up. A layer waits only for lower layers, in this pull or another, and those
	// got their slots first, so the waits cannot deadlock.
	for i := range p.layers {
		// Acquiring fails only if a layer has failed or ctx is canceled. Both are reported after the loop.
		if !acquireSlot(groupCtx, slots) || !acquireSlot(groupCtx, s.slots) {
			break
		}
		u := unpacking{
			chain:  p.chain[:i+1],
			source: p.layers[i],
			budget: b,
			below:  below,
			done:   make(chan struct{}),
			releaseSlot: sync.OnceFunc(func() {
				<-slots
				<-s.slots
			}),
		}
		below = u.done
		group.Go(func() error {
			defer u.releaseSlot()
			info, err := s.layers.ensure(groupCtx, u)
			if err != nil {
				return fmt.Errorf("layer %d of %d: %w", i+1, len(p.layers), err)
			}
			sizes[i] = info.Size
			close(u.done)
			return nil
		})
	}
	if err := errors.Join(group.Wait(), context.Cause(ctx)); err != nil {
		// Finished layers stay for the next attempt, unless the disk is full.
		if errors.Is(err, unix.ENOSPC) {
			unpin()
			_, sweepErr := s.catalog.sweep()
			err = errors.Join(err, sweepErr)
		}
		return Image{}, err
	}

	var size int64
	for _, n := range sizes {
		size += n
	}
	return s.catalog.keep(record{
		ID:          p.id,
		Digest:      p.digest,
		Names:       p.names,
		Size:        size,
		Config:      p.config,
		HealthCheck: p.healthCheck,
		Layers:      p.chain,
		Pinned:      p.pinned,
		Access:      p.access,
	})
}

func acquireSlot(ctx context.Context, slots chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// chooseManifest picks the manifest for this node. An entry without a platform is the last resort, and its configuration is
// checked later. Among variants, it prefers the oldest (v8.2 over v9), which runs on the most processors.
func chooseManifest(entries []ociv1.Descriptor) (ociv1.Descriptor, error) {
	best := ociv1.Descriptor{}
	bestRank := -1
	for _, d := range entries {
		rank := platformRank(d)
		isOlderVariant := rank == otherVariant && bestRank == otherVariant && d.Platform.Variant < best.Platform.Variant
		if rank > bestRank || isOlderVariant {
			best = d
			bestRank = rank
		}
	}
	if bestRank < 0 {
		return best, fmt.Errorf("%w: it has no variant for linux/%s", ErrPlatform, runtime.GOARCH)
	}
	return best, imagefile.CheckDigest(best.Digest)
}

// otherVariant is the rank of a variant that may need a newer processor.
const otherVariant = 1

// platformRank rates how well an index entry fits this node. Higher is better, and negative means that it cannot run here.
func platformRank(d ociv1.Descriptor) int {
	switch {
	case imagefile.IsAttestation(d):
		return -1
	case d.Platform == nil:
		return 0
	case d.Platform.OS != "linux" || d.Platform.Architecture != runtime.GOARCH:
		return -1
	case d.Platform.Variant == "", d.Platform.Architecture == "arm64" && d.Platform.Variant == "v8":
		return 2
	}
	return otherVariant
}
