package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/imagefile"
)

// Image is an image that is ready to be pushed.
type Image struct {
	tmp     string
	archive *imagefile.Archive

	name      string
	variants  []*variant
	layers    map[digest.Digest]*layer // by diff ID
	index     *document                // the source's index, if all its entries are variants
	manifests []document               // in the order of the push; the tag points to the last one
	notes     []string                 // what is left out
}

// Open reads an image, and compresses its layers. The caller closes the image.
func Open(ctx context.Context, source Source) (*Image, error) {
	tmp, err := os.MkdirTemp("", "holt-push-")
	if err != nil {
		return nil, err
	}
	img := &Image{tmp: tmp, layers: map[digest.Digest]*layer{}}
	if err := img.load(ctx, source); err != nil {
		// Remove the temporary files. The load error is the one to report.
		img.Close()
		if errors.Is(err, imagefile.ErrNoFile) {
			err = fmt.Errorf("%w\n%s", err, missingFileAdvice(source))
		}
		return nil, fmt.Errorf("read %q: %w", source.Name, err)
	}
	return img, nil
}

// missingFileAdvice gives the next step for an incomplete image. With the containerd image store, Docker can run an image whose
// layers it has only in unpacked form, and docker save leaves those layers out without an error.
func missingFileAdvice(source Source) string {
	const docker = "With the containerd image store, docker save leaves out layers that Docker has only in unpacked form. " +
		"Remove the image and the images that share its layers with docker rmi, then pull or build it again. " +
		"Or bypass the store: docker buildx build --output type=oci,dest=image.tar . && holt push image.tar NAME:TAG"
	switch source.Engine.Name {
	case "docker":
		return docker
	case "":
		return "The source is incomplete, so save the image again. " + docker
	}
	return "The saved image is incomplete, so pull or build it again."
}

// load fills img from the source. If it fails, the caller must close img, which releases whatever was opened.
func (img *Image) load(ctx context.Context, source Source) (err error) {
	if img.archive, err = source.open(ctx, img.tmp); err != nil {
		return err
	}
	if err := img.readVariants(); err != nil {
		return err
	}
	if err := img.packLayers(ctx, cmp.Or(source.Progress, io.Discard)); err != nil {
		return err
	}
	return img.writeManifests()
}

// Digest is the digest that the image has on the servers.
func (img *Image) Digest() string {
	return img.manifests[len(img.manifests)-1].descriptor().Digest.String()
}

// Name is the name that the archive gives the image. It may be empty, and is not validated.
func (img *Image) Name() string { return img.name }

// Settings returns the settings of the image for its first platform.
func (img *Image) Settings() holtapi.ImageSettings { return img.variants[0].settings }

// Close removes the temporary files. It ignores errors, because the files are only copies.
func (img *Image) Close() {
	for _, l := range img.layers {
		if l.packed != nil {
			_ = l.packed.Close()
		}
	}
	if img.archive != nil {
		_ = img.archive.Close()
	}
	_ = os.RemoveAll(img.tmp)
}

// blobs returns each layer and each configuration once.
func (img *Image) blobs() []blob {
	var all []blob
	for _, v := range img.variants {
		all = append(all, v.config.blob())
	}
	for _, l := range img.layers {
		all = append(all, l.blob)
	}
	// The largest blobs begin first, so that the parallel uploads finish at about the same time.
	slices.SortFunc(all, func(a, b blob) int { return cmp.Compare(b.content.Size(), a.content.Size()) })
	return all
}

// checkPlatforms fails if the image runs on no platform of the nodes, and warns if it runs only on some. A cluster without
// nodes takes any image.
func (img *Image) checkPlatforms(nodes []string) (warning string, err error) {
	var own []string
	for _, v := range img.variants {
		if v.platform.Architecture == "" { // every agent accepts it
			return "", nil
		}
		own = append(own, cmp.Or(v.platform.OS, "linux")+"/"+v.platform.Architecture)
	}
	unsupported := slices.DeleteFunc(slices.Clone(nodes), func(p string) bool { return slices.Contains(own, p) })
	if len(unsupported) == 0 {
		return "", nil
	}
	advice := fmt.Sprintf("build it with --platform %q", strings.Join(nodes, ","))
	if len(unsupported) == len(nodes) {
		return "", fmt.Errorf("the image is for %.200q, which no node can run: %s", strings.Join(own, ","), advice)
	}
	return fmt.Sprintf("Warning: the image does not run on nodes whose platform is %q: %s", strings.Join(unsupported, ","), advice), nil
}
