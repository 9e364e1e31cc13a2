package binary

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// Name is the program's file name in this directory. Git ignores the file.
const Name = "holt-shim"

// mode lets everyone execute the program, because a pod with a user namespace runs it as one of its own users. Only root
// can enter the directory.
const mode = 0o755

//go:embed all:*
var embedded embed.FS

// WriteOut writes the program into dir and returns its path. It creates dir with mode 0700 if necessary. The file name
// contains a hash of the content, so an upgrade adds a new file and never overwrites the program of a running shim.
// If only the writing fails, the path is returned along with the error.
func WriteOut(dir string) (path string, err error) {
	// Check's only other error is ErrNoSeccomp, and a shim without seccomp can still be written out.
	if err := Check(); errors.Is(err, ErrNotBuilt) {
		return "", err
	}
	program, err := embedded.Open(Name)
	if errors.Is(err, fs.ErrNotExist) {
		program, err = os.Open("/proc/self/exe")
	}
	if err != nil {
		return "", err
	}
	defer program.Close()
	defer pageOut(program) // best effort; an agent reads these 7 MB only at its start
	return writeOut(dir, program.(io.ReadSeeker))
}

// writeOut copies the program into dir, unless an intact copy is there. A copy that cannot be read is replaced.
func writeOut(dir string, program io.ReadSeeker) (string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	sum, err := hash(program)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, Name+"-"+hex.EncodeToString(sum[:8]))
	if isIntact(path, sum) {
		return path, nil
	}
	if _, err := program.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	opts := datadir.Options{Durability: datadir.SyncContent, Temp: filepath.Join(dir, Name+".new-"), Unique: true}
	err = datadir.Write(path, opts, func(f *os.File) error {
		if _, err := io.Copy(f, program); err != nil {
			return err
		}
		return f.Chmod(mode)
	})
	if err != nil {
		return path, fmt.Errorf("write out the shim: %w", err)
	}
	return path, nil
}

// isIntact reports whether the file exists, is executable and has the expected content. A file that cannot be read is not
// intact.
func isIntact(path string, sum [sha256.Size]byte) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode() != mode {
		return false
	}
	program, err := os.Open(path)
	if err != nil {
		return false
	}
	defer program.Close()
	got, err := hash(program)
	return err == nil && got == sum
}

func hash(content io.Reader) ([sha256.Size]byte, error) {
	h := sha256.New()
	_, err := io.Copy(h, content)
	return [sha256.Size]byte(h.Sum(nil)), err
}
