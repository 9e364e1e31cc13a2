package volume

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

var imageType = volumeType{
	name:     "image",
	plugin:   "image",
	is:       OfImage,
	setUp:    func(context.Context, request) (string, time.Time, error) { return "", time.Time{}, nil },
	readOnly: always,
}

// ErrNotInImage means that an image has nothing at the path that a container wants of it.
var ErrNotInImage = errors.New("not in the image")

// OfImage reports whether the volume shows an image. The pod's worker mounts such a volume, because its pulls fail and
// back off like the pulls of containers.
func OfImage(v *corev1.Volume) bool { return v.Image != nil }

// ImageSubPath binds a part of an image, as SubPath does of other volumes, and makes nothing that is missing.
func ImageSubPath(ctx context.Context, image, sub, at string) error {
	return bindBelow(ctx, image, sub, at, func(root *os.File, sub string) (*os.File, error) {
		found, err := resolve(root, sub, 0)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
			err = ErrNotInImage
		}
		return found, err
	})
}
