package push

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/imagefile"
)

const (
	// maxEntries bounds the entries of an index.
	maxEntries = 128
	// maxLayers is more than a node can mount.
	maxLayers = 512
)

var errSeveralImages = errors.New("it contains several images: save each image to its own archive")

// variant is the image for one platform.
type variant struct {
	platform ociv1.Platform
	config   document
	layers   []*layer
	settings holtapi.ImageSettings
	// manifest is the source's manifest, and described has its layers. Docker's older form has neither.
	manifest  document
	described []ociv1.Descriptor
}

// readVariants finds the archive's only image.
func (img *Image) readVariants() error {
	// List fails for an archive without images, so docker is not empty if entries is.
	entries, docker, err := img.archive.List()
	switch {
	case err != nil:
		return err
	case len(entries) > 0:
		return img.readLayout(entries)
	case len(docker) > 1:
		return errSeveralImages
	}
	img.name = cmp.Or(docker[0].RepoTags...)
	config, err := img.archive.Read(docker[0].Config)
	if err != nil {
		return err
	}
	return img.addVariant(&variant{}, config, docker[0].Layers)
}

// readLayout takes the entries of index.json. They are the tags of one image, or its platforms.
func (img *Image) readLayout(entries []ociv1.Descriptor) error {
	entries = slices.CompactFunc(img.withoutAttestations(entries), func(a, b ociv1.Descriptor) bool { return a.Digest == b.Digest })
	for i, d := range entries {
		img.name = imagefile.Name(entries[0])
		if i > 0 && (d.Platform == nil || imagefile.Name(d) != img.name) {
			return errSeveralImages
		}
	}
	if len(entries) != 1 {
		return img.readPlatforms(entries)
	}
	doc, m, isIndex, err := img.readManifest(entries[0])
	if err != nil {
		return err
	}
	if !isIndex {
		return img.readPlatforms(entries)
	}
	if err := img.readPlatforms(img.withoutAttestations(m.Manifests)); err != nil {
		return err
	}
	// Keep the index only if no platform was left out.
	if len(img.variants) == len(m.Manifests) {
		img.index = &doc
	}
	return nil
}

// withoutAttestations keeps the digest of an unchanged image the same, because attestations have the time of the build.
func (img *Image) withoutAttestations(entries []ociv1.Descriptor) []ociv1.Descriptor {
	kept := slices.DeleteFunc(slices.Clone(entries), imagefile.IsAttestation)
	if len(kept) < len(entries) {
		img.notes = []string{"Left out: the image's attestations"}
	}
	return kept
}

// readPlatforms skips the platforms whose files are absent. Docker's index also lists the platforms that it has not pulled.
// It fails if no platform is left, and on any other error.
func (img *Image) readPlatforms(entries []ociv1.Descriptor) error {
	if len(entries) > maxEntries {
		return fmt.Errorf("%w: more than %d entries in an index", imagefile.ErrTooLarge, maxEntries)
	}
	var absent []string
	reason := errors.New("its index lists no image")
	for _, d := range entries {
		if err := img.readPlatform(d); errors.Is(err, imagefile.ErrNoFile) && d.Platform != nil {
			absent = append(absent, platformName(*d.Platform))
			reason = err
		} else if err != nil {
			return err
		}
	}
	if len(img.variants) == 0 {
		return reason
	}
	if len(absent) > 0 {
		img.notes = append(img.notes, fmt.Sprintf("Skipped the platforms %.40q, because their files are missing from the source", absent))
	}
	return nil
}

func platformName(p ociv1.Platform) string {
	return path.Join(p.OS, p.Architecture, p.Variant, p.OSVersion)
}

func (img *Image) readManifest(d ociv1.Descriptor) (doc document, m imagefile.Manifest, isIndex bool, err error) {
	data, err := img.archive.ReadBlob(d)
	if err == nil {
		m, isIndex, err = imagefile.ParseManifest(data, d.MediaType)
	}
	return document{d.MediaType, data}, m, isIndex, err
}

func (img *Image) readPlatform(d ociv1.Descriptor) error {
	doc, m, isIndex, err := img.readManifest(d)
	if err != nil {
		return err
	}
	if isIndex {
		return errSeveralImages
	}
	config, err := img.archive.ReadBlob(m.Config)
	if err != nil {
		return err
	}
	var files []string
	for _, l := range m.Layers {
		files = append(files, imagefile.BlobPath(l.Digest))
	}
	v := &variant{manifest: doc, described: m.Layers}
	if d.Platform != nil {
		v.platform.Variant = d.Platform.Variant // configurations often omit it
	}
	return img.addVariant(v, config, files)
}

// addVariant completes v from its configuration and the files of its layers. After an error the image is unchanged.
func (img *Image) addVariant(v *variant, config []byte, files []string) error {
	c := ociv1.Image{Platform: v.platform}
	err := json.Unmarshal(config, &c)
	switch {
	case err != nil:
		return fmt.Errorf("%w: configuration: %w", imagefile.ErrCorrupt, err)
	case len(files) > maxLayers:
		return fmt.Errorf("%w: more than %d layers", imagefile.ErrTooLarge, maxLayers)
	case len(files) != len(c.RootFS.DiffIDs):
		return fmt.Errorf("%w: %d layers in the manifest, %d in the configuration", imagefile.ErrCorrupt, len(files), len(c.RootFS.DiffIDs))
	case slices.ContainsFunc(img.variants, func(o *variant) bool { return platformName(o.platform) == platformName(c.Platform) }):
		return errSeveralImages
	}
	v.platform = c.Platform
	v.settings = holtapi.ImageSettingsOf(c.Config, holtapi.HealthCheckOf(config))
	v.config = document{ociv1.MediaTypeImageConfig, config}
	added := map[digest.Digest]*layer{}
	for i, id := range c.RootFS.DiffIDs {
		content, err := img.archive.File(files[i])
		if err != nil {
			return err
		}
		l := &layer{blob: blob{content: content}, diffID: id}
		if v.described != nil {
			l.digest = v.described[i].Digest
		}
		added[id] = cmp.Or(img.layers[id], added[id], l)
		v.layers = append(v.layers, added[id])
	}
	maps.Copy(img.layers, added)
	img.variants = append(img.variants, v)
	return nil
}
