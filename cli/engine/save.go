package engine

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
)

// saved is the name of Save's result. Engines get it as a relative path, because they end a path at a colon.
// The dot keeps a remote Podman from taking it for an image in a registry.
const saved = "./image"

// Save writes an image with all its platforms into dir, and returns the path of the archive or OCI layout.
// The caller removes dir, also after an error.
func (e Engine) Save(ctx context.Context, image, dir string) (string, error) {
	path := filepath.Join(dir, saved)
	var args []string
	switch {
	case e.hasList(ctx, image):
		args = []string{"manifest", "push", "--quiet", "--all", "--", image, "oci:" + saved}
	case e.Name == "buildah":
		args = []string{"push", "--quiet", "--", image, "docker-archive:" + saved}
	default:
		return path, e.saveByStdout(ctx, image, path)
	}
	cmd := exec.CommandContext(ctx, e.Path, args...)
	cmd.Dir = dir
	return path, e.runQuietly(ctx, cmd)
}

// saveByStdout also works with an engine that has its own temporary directory, such as Docker from a snap.
// If it fails, the caller must remove the partial file.
func (e Engine) saveByStdout(ctx context.Context, image, path string) error {
	// If the inspection fails, the name is used as given, and save reports any real problem.
	if e.Name == "docker" && e.ask(ctx, "image", "inspect", "--", image+":latest") == nil {
		image += ":latest" // without a tag Docker saves all tags
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, e.Path, "save", "--", image)
	cmd.Stdout = file
	return errors.Join(e.runQuietly(ctx, cmd), file.Close())
}

// hasList reports whether image is a manifest list of Podman or Buildah. Their usual commands take only one platform from it.
func (e Engine) hasList(ctx context.Context, image string) bool {
	return e.Name != "docker" && e.ask(ctx, "manifest", "exists", "--", image) == nil
}
