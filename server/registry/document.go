package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

const (
	maxManifest = 4 << 20
	// maxParts bounds the layers of an image, and the manifests of an index with all its nested indexes.
	maxParts = 1000
)

// document is a manifest or an index. Its lists are arrays instead of slices, so that the JSON decoder skips excess
// elements and a huge list cannot exhaust memory.
type document struct {
	SchemaVersion     int
	MediaType         types.MediaType
	ArtifactType      string
	Config, Subject   *descriptor
	Layers, Manifests [maxParts + 1]slot
	Annotations       json.RawMessage
}

type descriptor struct {
	images.Blob
	MediaType types.MediaType
	URLs      [1]string
}

// slot is empty only beyond the end of its list. A null becomes an invalid descriptor.
type slot struct{ *descriptor }

func (s *slot) UnmarshalJSON(data []byte) error {
	s.descriptor = new(descriptor)
	return json.Unmarshal(data, s.descriptor)
}

func (g *Registry) parse(r io.Reader) (*document, error) {
	g.parsing.Lock()
	defer g.parsing.Unlock()
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	d := new(document)
	if err := json.Unmarshal(data, d); err != nil {
		return nil, err
	}
	return d, nil
}

// spec validates the document, whose own blob is self. contentType counts only if the document has no media type.
func (d *document) spec(self images.Blob, contentType string) (images.ManifestSpec, error) {
	kind := cmp.Or(d.MediaType, types.MediaType(contentType))
	s := images.ManifestSpec{Digest: self.Digest, MediaType: string(kind), Blobs: []images.Blob{self}}
	content := present(append(d.Layers[:], slot{d.Config})...)
	members := present(d.Manifests[:]...)
	supported := kind.IsImage() || kind.IsIndex()
	switch {
	case d.SchemaVersion != 2 || !supported:
		return s, fmt.Errorf("schema version %d with media type %.100q is not supported: push an OCI or Docker schema 2 image or index",
			d.SchemaVersion, kind)
	case d.Layers[maxParts].descriptor != nil || d.Manifests[maxParts].descriptor != nil:
		return s, fmt.Errorf("it has more than %d layers or manifests", maxParts)
	case kind.IsImage() && (d.Config == nil || len(members) > 0), kind.IsIndex() && len(content) > 0:
		return s, errors.New("an image must have \"config\" but not \"manifests\", and an index must not have \"config\" or \"layers\"")
	}
	for _, p := range slices.Concat(content, members, present(slot{d.Subject})) {
		if !images.IsDigest(p.Digest) || p.Size < 0 {
			return s, fmt.Errorf("invalid descriptor with digest %.80q and size %d", p.Digest, p.Size)
		}
	}
	for _, p := range content {
		foreign := !p.MediaType.IsDistributable() && p.URLs[0] != ""
		if !foreign && !slices.Contains(s.Blobs, p.Blob) {
			s.Blobs = append(s.Blobs, p.Blob)
		}
	}
	for _, p := range members {
		s.Manifests = append(s.Manifests, p.Digest)
	}
	slices.Sort(s.Manifests)
	s.Manifests = slices.Compact(s.Manifests)
	if d.Subject != nil {
		s.Subject = d.Subject.Digest
	}
	return s, nil
}

// present returns the slots that are not empty.
func present(all ...slot) []slot {
	return slices.DeleteFunc(slices.Clone(all), func(s slot) bool { return s.descriptor == nil })
}
