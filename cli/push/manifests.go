package push

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"

	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// document is a manifest, an index or a configuration. It is a remote.Taggable.
type document struct {
	mediaType string
	data      []byte
}

func (d document) RawManifest() ([]byte, error)        { return d.data, nil }
func (d document) MediaType() (types.MediaType, error) { return types.MediaType(d.mediaType), nil }

func (d document) blob() blob {
	return blob{d.mediaType, digest.FromBytes(d.data), io.NewSectionReader(bytes.NewReader(d.data), 0, int64(len(d.data)))}
}

func (d document) descriptor() ociv1.Descriptor { return d.blob().descriptor() }

// writeManifests describes the packed layers. It reuses the source's manifests and index if they are still accurate,
// so that their digests do not change.
func (img *Image) writeManifests() error {
	index := ociv1.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ociv1.MediaTypeImageIndex}
	unchanged := img.index != nil
	for _, v := range img.variants {
		m, err := v.packedManifest()
		if err != nil {
			return err
		}
		unchanged = unchanged && bytes.Equal(m.data, v.manifest.data)
		entry := m.descriptor()
		entry.Platform = &v.platform
		img.manifests = append(img.manifests, m)
		index.Manifests = append(index.Manifests, entry)
	}
	if unchanged {
		img.manifests = append(img.manifests, *img.index)
	} else if len(img.variants) > 1 {
		data, err := json.Marshal(index)
		if err != nil {
			return err
		}
		img.manifests = append(img.manifests, document{index.MediaType, data})
	}
	return nil
}

func (v *variant) packedManifest() (document, error) {
	layers := []ociv1.Descriptor{}
	for _, l := range v.layers {
		layers = append(layers, l.descriptor())
	}
	var old ociv1.Manifest
	if v.manifest.data != nil {
		if slices.EqualFunc(layers, v.described, func(a, b ociv1.Descriptor) bool { return a.Digest == b.Digest && a.Size == b.Size }) {
			return v.manifest, nil
		}
		if err := json.Unmarshal(v.manifest.data, &old); err != nil {
			return document{}, err
		}
	}
	data, err := json.Marshal(ociv1.Manifest{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ociv1.MediaTypeImageManifest,
		Config: v.config.descriptor(), Layers: layers, Annotations: old.Annotations})
	return document{ociv1.MediaTypeImageManifest, data}, err
}
