package image

import (
	"context"
	"fmt"
	"io"

	"github.com/google/go-containerregistry/pkg/name"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/imagefile"
)

// planLayout returns a plan for each image in an OCI layout that can run on this node.
func planLayout(t *imagefile.Archive, entries []ociv1.Descriptor) ([]*plan, error) {
	var plans []*plan
	for _, d := range entries {
		if platformRank(d) < 0 {
			continue
		}
		p, err := planDescriptor(t, d)
		if err != nil {
			return nil, err
		}
		plans = append(plans, p)
	}
	if len(plans) == 0 {
		// No entry can run here, so chooseManifest fails with an error that explains why.
		_, err := chooseManifest(entries)
		return nil, err
	}
	return plans, nil
}

// planDescriptor follows an entry of index.json, which is either a manifest or the index of a multi-platform image.
func planDescriptor(t *imagefile.Archive, d ociv1.Descriptor) (*plan, error) {
	top := d
	data, err := t.ReadBlob(d)
	if err != nil {
		return nil, err
	}
	m, isIndex, err := imagefile.ParseManifest(data, d.MediaType)
	if err != nil {
		return nil, err
	}
	if isIndex {
		if d, err = chooseManifest(m.Manifests); err != nil {
			return nil, err
		}
		if data, err = t.ReadBlob(d); err != nil {
			return nil, err
		}
		if m, isIndex, err = imagefile.ParseManifest(data, d.MediaType); err != nil {
			return nil, err
		}
		if isIndex {
			return nil, fmt.Errorf("%w: nested image indexes are not supported", ErrCorrupt)
		}
	}
	config, err := t.ReadBlob(m.Config)
	if err != nil {
		return nil, err
	}
	p, err := newPlan(config)
	if err != nil {
		return nil, err
	}
	p.digest = d.Digest.String()
	if p.names, err = layoutNames(top, d); err != nil {
		return nil, err
	}
	if err := p.checkLayers(len(m.Layers)); err != nil {
		return nil, err
	}
	for i, l := range m.Layers {
		p.layers[i].open = func(context.Context) (io.ReadCloser, error) {
			r, err := t.File(imagefile.BlobPath(l.Digest))
			if err != nil {
				return nil, err
			}
			return verified(io.NopCloser(r), l.Digest, l.Size), nil
		}
	}
	return p, nil
}

// checkLayers checks that the manifest, which has n layers, agrees with the configuration.
func (p *plan) checkLayers(n int) error {
	if n != len(p.layers) {
		return fmt.Errorf("%w: the manifest lists %d layers, but the image configuration lists %d", ErrCorrupt, n, len(p.layers))
	}
	return nil
}

// layoutNames returns the names of an entry of index.json, including its digest references. An unnamed entry has none.
func layoutNames(top, chosen ociv1.Descriptor) ([]string, error) {
	full := imagefile.Name(top)
	if full == "" {
		return nil, nil
	}
	ref, err := parseRef(full)
	if err != nil {
		return nil, err
	}
	return namesOf(ref, top.Digest.String(), chosen.Digest.String()), nil
}

func namesOf(ref name.Reference, digests ...string) []string {
	names := []string{fullName(ref)}
	for _, d := range digests {
		names = append(names, withDigest(ref, d))
	}
	return names
}

// planDocker reads the images of a docker-save archive. Its layers are identified only by their diff IDs.
func planDocker(t *imagefile.Archive, images []imagefile.DockerImage) ([]*plan, error) {
	var plans []*plan
	for _, img := range images {
		config, err := t.Read(img.Config)
		if err != nil {
			return nil, err
		}
		p, err := newPlan(config)
		if err != nil {
			return nil, err
		}
		if err := p.checkLayers(len(img.Layers)); err != nil {
			return nil, err
		}
		for i, file := range img.Layers {
			p.layers[i].open = func(context.Context) (io.ReadCloser, error) {
				r, err := t.File(file)
				if err != nil {
					return nil, err
				}
				return io.NopCloser(r), nil
			}
		}
		for _, tag := range img.RepoTags {
			full, err := Normalize(tag)
			if err != nil {
				return nil, err
			}
			p.names = append(p.names, full)
		}
		plans = append(plans, p)
	}
	return plans, nil
}
