package push

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
)

// Settings returns the settings of a pushed image for its first platform. If the servers have no such image, the error is
// ErrNotFound.
func (p *Pusher) Settings(ctx context.Context, image images.Reference) (holtapi.ImageSettings, error) {
	if err := image.Validate(); err != nil {
		return holtapi.ImageSettings{}, err
	}
	read := func(path string, document any) error {
		data, err := p.get(ctx, images.Path+image.Repository()+path)
		if err != nil {
			return fmt.Errorf("%s: %w", image, err)
		}
		return json.Unmarshal(data, document)
	}
	var manifest struct {
		Manifests []ociv1.Descriptor // of an index
		Config    ociv1.Descriptor
	}
	if err := read("/manifests/"+cmp.Or(image.Digest, image.Tag, "latest"), &manifest); err != nil {
		return holtapi.ImageSettings{}, err
	}
	if len(manifest.Manifests) > 0 {
		if err := read("/manifests/"+manifest.Manifests[0].Digest.String(), &manifest); err != nil {
			return holtapi.ImageSettings{}, err
		}
	}
	var raw json.RawMessage
	if err := read("/blobs/"+manifest.Config.Digest.String(), &raw); err != nil {
		return holtapi.ImageSettings{}, err
	}
	var config ociv1.Image
	err := json.Unmarshal(raw, &config)
	return holtapi.ImageSettingsOf(config.Config, holtapi.HealthCheckOf(raw)), err
}
