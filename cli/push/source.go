package push

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/cli/engine"
	"github.com/holt-project/holt/internal/imagefile"
)

// maxArchive bounds the temporary copy of an archive, and an unpacked layer.
const maxArchive = 128 << 30

// Source says where an image is.
type Source struct {
	Engine engine.Engine
	// Name is the engine's name of the image. With the zero Engine it is the path of an archive or an OCI layout, or - for stdin.
	Name string
	// Progress, unless nil, shows how far Open is.
	Progress io.Writer
}

// open opens the source as an archive. It may write files into the directory tmp.
// The caller removes those, even after an error.
func (s Source) open(ctx context.Context, tmp string) (a *imagefile.Archive, err error) {
	path := s.Name
	if s.Engine != (engine.Engine{}) {
		if path, err = s.Engine.Save(ctx, s.Name, tmp); err != nil {
			return nil, err
		}
	}
	file := os.Stdin
	if path != "-" {
		if file, err = os.Open(path); err != nil {
			return nil, err
		}
		defer file.Close()
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		return imagefile.OpenDir(path)
	case info.Mode()&os.ModeCharDevice != 0:
		return nil, errors.New("it is a terminal or a device: pipe an archive into the command, or specify a file")
	case path == "-" || !info.Mode().IsRegular():
		path = filepath.Join(tmp, "piped")
		if err := spool(ctx, file, path); err != nil {
			return nil, err
		}
	}
	return imagefile.OpenTar(ctx, path, tmp, maxArchive)
}

// spool copies a pipe to a file. It returns when ctx is canceled, even if a read from the pipe is still blocked.
// If it fails, the caller must remove the partial file.
func spool(ctx context.Context, pipe io.Reader, path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	copied := make(chan error, 1)
	go func() { copied <- imagefile.Copy(ctx, file, pipe, maxArchive) }()
	select {
	case err = <-copied:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return errors.Join(err, file.Close())
}
