package program

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/holt-project/holt/internal/bundled"
)

// ErrMissing is wrapped by the error of Find if the machine has no restic, or only one that is too old.
var ErrMissing = errors.New("restic " + minimumVersion + " or newer is required")

const installAdvice = "install a current restic from https://restic.net into a directory in PATH, or on Linux use one of Holt's packages, which include it"

// The pattern matches this file too, so the package compiles without the program.
//
//go:embed restic.*
var embeddedFiles embed.FS

var defaultFinder = finder{
	embedded:   bundled.Program{Name: "restic", Files: embeddedFiles},
	userCache:  bundled.UserCache,
	executable: os.Executable,
}

// Find returns the absolute path of a usable restic. A build that carries restic unpacks it below cacheDir, or into the user's
// cache directory if cacheDir is empty. Other builds look beside the running executable. PATH is the last resort of both.
//
// Servers and agents pass the directory bin of their data directory, which is where holt reset looks for the program.
//
// Call Find before each run. It remembers a success for as long as the file is unchanged, and never remembers a failure.
func Find(ctx context.Context, cacheDir string) (string, error) {
	return defaultFinder.find(ctx, cacheDir)
}

type finder struct {
	embedded   bundled.Program
	userCache  func() (string, error)
	executable func() (string, error)
	found      sync.Map // a checkedFile for each cacheDir
}

// checkedFile is a usable restic, with the state that its file had when it was checked.
type checkedFile struct {
	path string
	info fs.FileInfo
}

func (c checkedFile) unchanged() bool {
	now, err := os.Stat(c.path)
	if err != nil {
		return false
	}
	return os.SameFile(now, c.info) && now.ModTime().Equal(c.info.ModTime()) && now.Size() == c.info.Size() && now.Mode() == c.info.Mode()
}

func (f *finder) find(ctx context.Context, cacheDir string) (string, error) {
	if value, ok := f.found.Load(cacheDir); ok {
		if known := value.(checkedFile); known.unchanged() {
			return known.path, nil
		}
	}
	restic, err := f.search(ctx, cacheDir)
	if err != nil {
		if ctx.Err() != nil {
			return "", fmt.Errorf("look for restic: %w", ctx.Err())
		}
		return "", err
	}
	f.found.Store(cacheDir, restic)
	return restic.path, nil
}

func (f *finder) search(ctx context.Context, cacheDir string) (checkedFile, error) {
	searchPath := filepath.SplitList(os.Getenv("PATH"))
	if !f.embedded.Present() {
		if self, err := f.executable(); err == nil {
			searchPath = append([]string{filepath.Dir(self)}, searchPath...)
		}
		return firstUsable(ctx, searchPath)
	}

	restic, embeddedErr := f.unpack(ctx, cacheDir)
	if embeddedErr == nil {
		return restic, nil
	}
	if cacheDir != "" && errors.Is(embeddedErr, fs.ErrPermission) {
		// A server's data directory may be mounted with noexec. If this fails too, the first error is the one to fix.
		if restic, err := f.unpack(ctx, ""); err == nil {
			return restic, nil
		}
	}
	if restic, err := firstUsable(ctx, searchPath); err == nil {
		return restic, nil
	}
	return checkedFile{}, embeddedErr
}

// unpack returns the embedded restic.
func (f *finder) unpack(ctx context.Context, cacheDir string) (_ checkedFile, err error) {
	if cacheDir == "" {
		cacheDir, err = f.userCache()
	} else {
		cacheDir, err = filepath.Abs(cacheDir)
	}
	if err != nil {
		return checkedFile{}, fmt.Errorf("restic needs a cache directory: %w", err)
	}
	path, err := f.embedded.Unpack(cacheDir)
	if err != nil {
		return checkedFile{}, fmt.Errorf("unpack restic: %w; it needs 45 MB in %s", err, cacheDir)
	}
	restic, err := check(ctx, path)
	if errors.Is(err, fs.ErrPermission) {
		return checkedFile{}, fmt.Errorf("%w; mount its directory without noexec, or install restic %s or newer into a directory in PATH",
			err, minimumVersion)
	}
	if err != nil {
		return checkedFile{}, fmt.Errorf("%w; remove that file and try again", err)
	}
	return restic, nil
}

// firstUsable skips a restic that is too old or broken, because a distribution's package may come before a newer one. If there
// is no other, it reports the first that it has skipped.
func firstUsable(ctx context.Context, dirs []string) (checkedFile, error) {
	var firstErr error
	for _, dir := range dirs {
		// A relative entry would let the working directory choose the program.
		if !filepath.IsAbs(dir) {
			continue
		}
		path := filepath.Join(dir, "restic"+bundled.ProgramSuffix)
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			continue
		}
		restic, err := check(ctx, path)
		if err == nil {
			return restic, nil
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	if firstErr == nil {
		firstErr = fmt.Errorf("%w, but this build of holt does not include it and it is not in PATH", ErrMissing)
	}
	return checkedFile{}, fmt.Errorf("%w; %s", firstErr, installAdvice)
}
