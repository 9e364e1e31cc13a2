package debianimage

import (
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// Shell describes an image with sh and the given programs, whose names are separated by spaces.
func Shell(image, programs string) (ociarchive.Spec, error) {
	layer := ociarchive.Layer{"/bin/sh": {Link: "/usr/bin/dash"}, "/tmp/": {Mode: 0o1777}}
	err := AddPrograms(layer, "dash "+programs)
	return ociarchive.Spec{Name: image, Layers: []ociarchive.Layer{layer}, Config: ociv1.ImageConfig{Env: []string{"PATH=/usr/bin:/bin"}}}, err
}
