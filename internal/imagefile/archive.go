package imagefile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
)

const dockerManifestFile = "manifest.json"

var (
	// ErrTooLarge means that the image exceeds a limit.
	ErrTooLarge = errors.New("image too large")
	// ErrCorrupt means that content does not match its digest or its size, or cannot be parsed.
	ErrCorrupt = errors.New("corrupt image")
	// ErrNoFile is wrapped together with ErrCorrupt if a file is missing.
	ErrNoFile = errors.New("no file")
)

// Archive is a tar file or a directory with images.
type Archive struct {
	files interface {
		open(name string) (*io.SectionReader, error)
		close() error
	}
}

// OpenTar opens a tar file. A compressed file is unpacked below tmp first, up to limit bytes.
func OpenTar(ctx context.Context, file, tmp string, limit int64) (*Archive, error) {
	t, err := openTar(ctx, file, tmp, limit)
	if err != nil {
		return nil, err
	}
	return &Archive{t}, nil
}

// OpenDir opens an unpacked archive, such as an OCI layout.
func OpenDir(dir string) (*Archive, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &Archive{&directory{root: root}}, nil
}

// Close invalidates all readers, and removes the unpacked copy.
func (a *Archive) Close() error { return a.files.close() }

// File returns a reader for a file in the archive.
func (a *Archive) File(name string) (*io.SectionReader, error) { return a.files.open(name) }

// Read returns the content of a file in the archive. It fails if the file is larger than MaxMetadata.
func (a *Archive) Read(name string) ([]byte, error) {
	r, err := a.File(name)
	if err != nil {
		return nil, err
	}
	if r.Size() > MaxMetadata {
		return nil, fmt.Errorf("%w: %.200q has %d bytes, the limit is %d", ErrTooLarge, name, r.Size(), MaxMetadata)
	}
	return io.ReadAll(r)
}

// BlobPath returns the path of a blob in an OCI layout. The digest must be valid.
func BlobPath(d digest.Digest) string { return "blobs/" + d.Algorithm().String() + "/" + d.Encoded() }

// ReadBlob returns a small blob of an OCI layout, after verifying its digest.
func (a *Archive) ReadBlob(d ociv1.Descriptor) ([]byte, error) {
	if err := CheckDigest(d.Digest); err != nil {
		return nil, err
	}
	data, err := a.Read(BlobPath(d.Digest))
	if err != nil {
		return nil, err
	}
	if got := digest.FromBytes(data); got != d.Digest {
		return nil, fmt.Errorf("%w: the content of blob %s has a different digest, %s", ErrCorrupt, d.Digest, got)
	}
	return data, nil
}

// DockerImage is an image in the older form of docker save. Config and Layers are names of members.
type DockerImage struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// List returns either the entries of an OCI layout's index, or images in Docker's form. Docker's newer archives have both forms,
// but their index may omit an image without a tag.
func (a *Archive) List() (entries []ociv1.Descriptor, docker []DockerImage, err error) {
	// has returns false only for a missing file. After any other error it returns true, and readJSON reports the error.
	isLayout := a.has(ociv1.ImageLayoutFile) && a.has(ociv1.ImageIndexFile)
	if isLayout {
		var index Manifest
		if err := a.readJSON(ociv1.ImageIndexFile, &index); err != nil || len(index.Manifests) > 0 {
			return index.Manifests, nil, err
		}
	}
	if a.has(dockerManifestFile) {
		err = a.readJSON(dockerManifestFile, &docker)
	} else if !isLayout {
		err = fmt.Errorf("%w: neither an OCI layout (oci-layout, index.json) nor a docker-save archive (%s)", ErrCorrupt, dockerManifestFile)
	}
	if err == nil && len(docker) == 0 {
		err = fmt.Errorf("%w: the archive does not list any images", ErrCorrupt)
	}
	return nil, docker, err
}

func (a *Archive) has(name string) bool {
	_, err := a.File(name)
	return !errors.Is(err, ErrNoFile)
}

func (a *Archive) readJSON(name string, into any) error {
	data, err := a.Read(name)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return nil
}
