package image

import (
	"context"
	"fmt"
	"io"

	"github.com/google/go-containerregistry/pkg/name"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/imagefile"
)

// planLayout reads the images of an OCI layout that run here.
func planLayout(t *imagefile.Archive, entries []ociv1.Descriptor) ([]*plan, error) {
	var plans []*plan
	for _, d := range entries {
		if suits(d) < 0 {
			continue
		}
		p, err := planDescriptor(t, d)
		if err != nil {
			return nil, err
		}
		plans = append(plans, p)
	}
	if len(plans) == 0 {
		_, err := choose(entries)
		return nil, err
	}
	return plans, nil
}

// planDescriptor follows an entry of index.json: a manifest, or an index of one image's platforms.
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
		if d, err = choose(m.Manifests); err != nil {
			return nil, err
		}
		if data, err = t.ReadBlob(d); err != nil {
			return nil, err
		}
		if m, isIndex, err = imagefile.ParseManifest(data, d.MediaType); err != nil {
			return nil, err
		}
		if isIndex {
			return nil, fmt.Errorf("%w: an index within an index", ErrCorrupt)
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

// checkLayers fails unless the manifest has a layer for each of the configuration's.
func (p *plan) checkLayers(n int) error {
	if n != len(p.layers) {
		return fmt.Errorf("%w: %d layers in the manifest, %d in the configuration", ErrCorrupt, n, len(p.layers))
	}
	return nil
}

// layoutNames gives the names of an entry of index.json, with its digests where a repository is known.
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

// planDocker reads the images of a docker-save archive. Its layers are known by their diff IDs alone.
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
