package kubectl

import (
	"embed"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// The pattern matches kubectl.go too, so the package compiles without the program.
//
//go:embed kubectl.*
var embedded embed.FS

// Embedded reports whether this holt carries kubectl.
func Embedded() bool { return packedName(embedded) != "" }

func packedName(files fs.FS) string {
	if names, _ := fs.Glob(files, "kubectl.*.zst"); len(names) > 0 {
		return names[0]
	}
	return ""
}

// unpack returns the path of the program in the cache. A file with that path is always complete.
func unpack(files fs.FS, cache string) (string, error) {
	name := packedName(files)
	dir := filepath.Join(cache, strings.TrimSuffix(name, ".zst"))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	program := filepath.Join(dir, "kubectl"+programSuffix)
	// After any error from Stat the program is unpacked again, which is harmless.
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	// removeOthers ignores failures, which cost only disk space.
	removeOthers(cache, filepath.Base(dir))
	opts := datadir.Options{Mode: 0o700, Durability: datadir.SyncContent}
	err = datadir.Write(program, opts, func(f *os.File) error { return decompress(files, name, f) })
	if err != nil {
		return "", err
	}
	return program, nil
}

// removeOthers removes the programs of other versions. It keeps any from the last 24 hours, which another holt may be
// about to start.
func removeOthers(cache, own string) {
	entries, _ := os.ReadDir(cache) // a failure here costs only disk space
	for _, e := range entries {
		if e.Name() == own || !strings.HasPrefix(e.Name(), "kubectl.") {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 24*time.Hour {
			_ = os.RemoveAll(filepath.Join(cache, e.Name()))
		}
	}
}

func decompress(files fs.FS, name string, out io.Writer) error {
	packed, err := files.Open(name)
	if err != nil {
		return err
	}
	defer packed.Close()
	content, err := zstd.NewReader(packed)
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = content.WriteTo(out)
	return err
}
