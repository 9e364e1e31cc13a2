package imagefile

import (
	_ "crypto/sha256" // digests panic in a program that does not link it
	"encoding/json"
	"fmt"
	"strings"

	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	// MaxMetadata limits the size of manifests, indexes and configurations. Registries have the same limit.
	MaxMetadata = 4 << 20

	dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
	dockerIndex    = "application/vnd.docker.distribution.manifest.list.v2+json"
	dockerConfig   = "application/vnd.docker.container.image.v1+json"
)

// Manifest is an image manifest or an index. OCI and Docker use the same fields for them.
type Manifest struct {
	MediaType string             `json:"mediaType"`
	Config    ociv1.Descriptor   `json:"config"`
	Layers    []ociv1.Descriptor `json:"layers"`
	Manifests []ociv1.Descriptor `json:"manifests"`
}

// ParseManifest parses a manifest or an index. mediaType comes from a descriptor or a response header. A document that could
// be read as either kind is rejected, because different tools would otherwise see different images in it (CVE-2021-41190).
func ParseManifest(data []byte, mediaType string) (m Manifest, isIndex bool, err error) {
	if err := json.Unmarshal(data, &m); err != nil {
		return m, false, fmt.Errorf("%w: manifest: %w", ErrCorrupt, err)
	}
	switch mediaType {
	case ociv1.MediaTypeImageIndex, dockerIndex:
		isIndex = true
	case ociv1.MediaTypeImageManifest, dockerManifest:
	default:
		return m, false, fmt.Errorf("%w: manifest of unsupported type %q", ErrCorrupt, mediaType)
	}
	if m.MediaType != "" && m.MediaType != mediaType {
		return m, false, fmt.Errorf("%w: the manifest has the media type %q, but its descriptor has %q", ErrCorrupt, m.MediaType, mediaType)
	}
	hasImageFields := len(m.Layers) > 0 || m.Config.Digest != ""
	hasIndexFields := len(m.Manifests) > 0
	if (isIndex && hasImageFields) || (!isIndex && hasIndexFields) {
		return m, false, fmt.Errorf("%w: the document mixes the fields of a manifest and an index", ErrCorrupt)
	}
	if !isIndex {
		err = checkManifest(m)
	}
	return m, isIndex, err
}

func checkManifest(m Manifest) error {
	if t := m.Config.MediaType; t != ociv1.MediaTypeImageConfig && t != dockerConfig {
		return fmt.Errorf("%w: not a container image: its configuration is of type %q", ErrCorrupt, t)
	}
	for _, d := range append([]ociv1.Descriptor{m.Config}, m.Layers...) {
		if err := CheckDigest(d.Digest); err != nil {
			return err
		}
		if d.Size < 0 {
			return fmt.Errorf("%w: blob %s has the invalid size %d", ErrCorrupt, d.Digest, d.Size)
		}
	}
	for _, d := range m.Layers {
		if !strings.Contains(d.MediaType, "tar") || strings.Contains(d.MediaType, "encrypted") {
			return fmt.Errorf("%w: layer %s has the unsupported type %q", ErrCorrupt, d.Digest, d.MediaType)
		}
	}
	return nil
}

// CheckDigest accepts only valid SHA-256 digests. Digests become file names, so a second algorithm would give one layer two
// names.
func CheckDigest(d digest.Digest) error {
	if err := d.Validate(); err != nil {
		return fmt.Errorf("%w: digest %q: %w", ErrCorrupt, d, err)
	}
	if d.Algorithm() != digest.SHA256 {
		return fmt.Errorf("%w: digest %q does not use sha256", ErrCorrupt, d)
	}
	return nil
}

// IsAttestation reports whether an entry of an index is a statement about an image, such as its provenance.
func IsAttestation(d ociv1.Descriptor) bool {
	return d.Annotations["vnd.docker.reference.type"] != "" || d.Annotations["io.containerd.manifest.subject"] != ""
}

// Name returns the image's full name from an entry of index.json, or nothing.
func Name(d ociv1.Descriptor) string {
	if full := d.Annotations["io.containerd.image.name"]; full != "" {
		return full
	}
	// The specification defines this as a tag, but Podman and others write full names.
	if n := d.Annotations[ociv1.AnnotationRefName]; strings.ContainsAny(n, "/:") {
		return n
	}
	return ""
}
