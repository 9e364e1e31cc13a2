package image

import (
	"errors"

	"github.com/holt-project/holt/internal/imagefile"
)

var (
	// ErrNotFound means that the registry, or the store, has no such image.
	ErrNotFound = errors.New("image not found")
	// ErrUnauthorized means that the registry rejected the credentials, or requires some. Some registries also respond this
	// way for images that do not exist.
	ErrUnauthorized = errors.New("not authorized to pull the image")
	// ErrNoServer means that the cluster's servers cannot provide a pushed image at the moment.
	ErrNoServer = errors.New("no server can provide the image")
	// ErrInvalidName means that the reference cannot be parsed. Kubernetes reports this as InvalidImageName.
	ErrInvalidName = errors.New("invalid image name")
	// ErrTooLarge means that the image exceeds Options.MaxUnpacked or Options.MaxEntries.
	ErrTooLarge = imagefile.ErrTooLarge
	// ErrUnsafe means that a layer holds an entry that must not be unpacked.
	ErrUnsafe = errors.New("unsafe layer")
	// ErrCorrupt means that content does not match its digest or its size, or cannot be parsed.
	ErrCorrupt = imagefile.ErrCorrupt
	// ErrPlatform means that the image has no variant for this node's operating system and processor.
	ErrPlatform = errors.New("image is not for this platform")
	// ErrInUse means that an image cannot be removed because it is mounted.
	ErrInUse = errors.New("image is in use")
	// ErrDiskFull means that disk usage is still too high after all eligible images were removed.
	ErrDiskFull = errors.New("the disk is full")
	// ErrClosed means that the Store was closed.
	ErrClosed = errors.New("image store is closed")
)
