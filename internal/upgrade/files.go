//go:build linux

package upgrade

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	runningBinary = "/proc/self/exe"
	// spareSpace must remain free after a binary is written, because the Raft log may be on the same disk.
	spareSpace = 64 << 20
	// failureFile, in the data directory, holds Status.Failure.
	failureFile = "upgrade-failure"
	// stagingPrefix begins the name of a stagingDir, in every release.
	stagingPrefix = ".holt-upgrade-"
)

// stagingDir holds the staged binary and the record of its trial.
type stagingDir string

// stagingDirFor derives the name from the data directory, because a server and an agent may share the installed binary.
func stagingDirFor(installed, dataDir string) stagingDir {
	sum := sha256.Sum256([]byte(dataDir))
	return stagingDir(filepath.Join(filepath.Dir(installed), fmt.Sprintf("%s%x", stagingPrefix, sum[:4])))
}

func (dir stagingDir) binary() string { return filepath.Join(string(dir), "holt") }

func (dir stagingDir) record() string { return filepath.Join(string(dir), "trial.json") }

func (dir stagingDir) remove() error { return os.RemoveAll(string(dir)) }

// trial is what the old process leaves for the watchdog and for the new process.
type trial struct {
	PID       int           `json:"pid"`
	Args      []string      `json:"args"`
	Previous  string        `json:"previous"`
	Installed string        `json:"installed"`
	DataDir   string        `json:"dataDir"`
	Timeout   time.Duration `json:"timeout"`
	// Displaced is true if the installed file differed from the running binary and was overwritten with it.
	Displaced bool `json:"displaced,omitempty"`
}

func (dir stagingDir) trial() (t trial, err error) {
	data, err := os.ReadFile(dir.record())
	if err != nil {
		return t, err
	}
	err = json.Unmarshal(data, &t)
	return t, err
}

func (t trial) recordFailure(reason string) error {
	if t.Displaced {
		reason += "; " + t.Installed + " differed from the running binary and was overwritten with it; " +
			"if that file came from a package, reinstall the package"
	}
	return datadir.WriteFile(filepath.Join(t.DataDir, failureFile), []byte(reason))
}

func checkSpace(dir string, size int64) error {
	free, _, err := datadir.Space(dir)
	if err != nil {
		return err
	}
	if need := uint64(size + spareSpace); free < need {
		return fmt.Errorf("%s has %d MiB free, but the upgrade needs %d MiB; free up some disk space", dir, free>>20, need>>20)
	}
	return nil
}

// writeBinary writes an executable file, syncs it to disk, and returns its SHA-256 sum. After an error, a partial file may be left.
func writeBinary(path string, content io.Reader) (string, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	sum, err := Sum(io.TeeReader(paced(content), &syncingWriter{file: f}))
	if err == nil {
		err = f.Chmod(0o755)
	}
	if err == nil {
		err = f.Sync()
	}
	return sum, errors.Join(err, f.Close())
}

// syncingWriter syncs in small steps. One large sync would hold up the Raft log on the same disk.
type syncingWriter struct {
	file     *os.File
	unsynced int
}

func (w *syncingWriter) Write(b []byte) (int, error) {
	const step = 2 << 20
	n, err := w.file.Write(b)
	w.unsynced += n
	if err == nil && w.unsynced >= step {
		w.unsynced = 0
		err = w.file.Sync()
	}
	return n, err
}

// differs reports whether the file's content differs from the running binary. It returns false if Stat fails, as it does for
// a missing file.
func (p *Process) differs(path string) bool {
	if info, err := os.Stat(path); err != nil || isFile(runningBinary, info) {
		return false
	}
	sum, _ := sumFile(path) // an unreadable file differs
	// This result is cached, and Handler has already rejected the request if it is an error.
	running, _ := p.runningSum()
	return sum != running
}

// installRunning replaces the installed binary with the running one. The two differ after a package upgrade, or after
// another process on this machine has been upgraded.
func installRunning(dir stagingDir, installed string) error {
	info, err := os.Stat(installed)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check the installed binary: %w", err)
	}
	// If isFile cannot check the running binary, it returns false, and the Open below reports the error.
	if isFile(runningBinary, info) {
		return nil
	}
	running, err := os.Open(runningBinary)
	if err != nil {
		return err
	}
	defer running.Close()
	previous := dir.binary() + ".previous"
	if _, err := writeBinary(previous, running); err != nil {
		return err
	}
	if err := os.Rename(previous, installed); err != nil {
		return err
	}
	return datadir.Sync(filepath.Dir(installed))
}

// isFile reports whether path refers to the file. It returns false if path cannot be checked.
func isFile(path string, file fs.FileInfo) bool {
	info, err := os.Stat(path)
	return err == nil && os.SameFile(info, file)
}
