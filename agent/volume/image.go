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

// ErrNotInImage means that a container's subPath does not exist in the image.
var ErrNotInImage = errors.New("not in the image")

// OfImage reports whether v is an image volume. The pod's worker mounts such a volume, because its pulls fail and back off
// just like those of containers.
func OfImage(v *corev1.Volume) bool { return v.Image != nil }

// ImageSubPath is like SubPath for an image volume, but does not create missing directories.
func ImageSubPath(ctx context.Context, image, sub, at string) error {
	return bindBelow(ctx, image, sub, at, func(root *os.File, sub string) (*os.File, error) {
		found, err := resolve(root, sub, 0)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
			err = ErrNotInImage
		}
		return found, err
	})
}
