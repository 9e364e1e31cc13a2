package bundled

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// RootCache holds the files of root, where holt reset finds them. Other users have theirs in their cache directory.
const RootCache = "/var/cache/holt"

// UserCache returns the directory into which this user's commands unpack programs. It may not exist yet.
func UserCache() (string, error) {
	if os.Geteuid() == 0 {
		return RootCache, nil
	}
	own, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(own, "holt"), nil
}

// Program is a program that this build of holt may carry.
type Program struct {
	// Name is the name of the command, without .exe.
	Name string
	// Files contains NAME.HASH.zst if the build carries the program.
	Files fs.FS
}

// Present reports whether this build carries the program.
func (p Program) Present() bool { return p.packedName() != "" }

func (p Program) packedName() string {
	if names, _ := fs.Glob(p.Files, p.Name+".*.zst"); len(names) > 0 {
		return names[0]
	}
	return ""
}

// Unpack returns the path of the program in the cache, and writes it there if necessary. The program must be Present.
func (p Program) Unpack(cache string) (string, error) {
	name := p.packedName()
	dir := filepath.Join(cache, strings.TrimSuffix(name, ".zst"))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	program := filepath.Join(dir, p.Name+ProgramSuffix)
	// After any error from Stat the program is unpacked again, which is harmless.
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	// removeOthers ignores failures, which cost only disk space.
	p.removeOthers(cache, filepath.Base(dir))
	opts := datadir.Options{Mode: 0o700, Durability: datadir.SyncContent}
	err = datadir.Write(program, opts, func(f *os.File) error { return decompress(p.Files, name, f) })
	if err != nil {
		return "", err
	}
	return program, nil
}

// removeOthers removes the other versions of the program. It keeps any from the last 24 hours, which another holt may be
// about to start.
func (p Program) removeOthers(cache, own string) {
	entries, _ := os.ReadDir(cache) // a failure here costs only disk space
	for _, e := range entries {
		if e.Name() == own || !strings.HasPrefix(e.Name(), p.Name+".") {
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
