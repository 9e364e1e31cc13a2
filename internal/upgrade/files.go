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
	// spareSpace stays free beside a binary, because the disk may hold the Raft log too.
	spareSpace = 64 << 20
	// failureFile, in the data folder, holds Status.Failure.
	failureFile = "upgrade-failure"
)

// folder holds the staged binary and the record of its trial.
type folder string

// folderOf depends on the data folder, because a server and an agent may share the installed binary.
func folderOf(installed, dataDir string) folder {
	sum := sha256.Sum256([]byte(dataDir))
	return folder(filepath.Join(filepath.Dir(installed), fmt.Sprintf(".holt-upgrade-%x", sum[:4])))
}

func (f folder) binary() string { return filepath.Join(string(f), "holt") }

func (f folder) record() string { return filepath.Join(string(f), "trial.json") }

func (f folder) remove() error { return os.RemoveAll(string(f)) }

// trial is what the old process leaves for the watchdog and for the new process.
type trial struct {
	PID       int           `json:"pid"`
	Args      []string      `json:"args"`
	Previous  string        `json:"previous"`
	Installed string        `json:"installed"`
	DataDir   string        `json:"dataDir"`
	Timeout   time.Duration `json:"timeout"`
	// Displaced says that the installed file was another binary than the running one, and was overwritten.
	Displaced bool `json:"displaced,omitempty"`
}

func (f folder) trial() (t trial, err error) {
	data, err := os.ReadFile(f.record())
	if err == nil {
		err = json.Unmarshal(data, &t)
	}
	return t, err
}

func (t trial) noteFailure(reason string) error {
	if t.Displaced {
		reason += "; " + t.Installed + " held a binary that this process had not run, and is the old binary again: " +
			"if a package brought that binary, reinstall the package"
	}
	return datadir.WriteFile(filepath.Join(t.DataDir, failureFile), []byte(reason))
}

func checkSpace(dir string, size int64) error {
	free, _, err := datadir.Space(dir)
	if err != nil {
		return err
	}
	if need := uint64(size + spareSpace); free < need {
		return fmt.Errorf("%s has %d MiB free and needs %d MiB: make room", dir, free>>20, need>>20)
	}
	return nil
}

// writeBinary returns the sum of the file, which is on the disk by then.
func writeBinary(path string, content io.Reader) (string, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	sum, err := Sum(io.TeeReader(paced(content), &syncingWriter{file: f}))
	if err == nil {
		err = errors.Join(f.Chmod(0o755), f.Sync())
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
		w.unsynced, err = 0, w.file.Sync()
	}
	return n, err
}

// differs reports whether the file has other content than the running binary.
func (p *Process) differs(path string) bool {
	if info, err := os.Stat(path); err != nil || isFile(runningBinary, info) {
		return false
	}
	sum, _ := sumFile(path) // an unreadable file differs
	running, _ := p.runningSum()
	return sum != running
}

// installRunning makes the running binary the installed one. They differ after the upgrade of a package, or of another
// process of the machine.
func installRunning(f folder, installed string) error {
	info, err := os.Stat(installed)
	if errors.Is(err, fs.ErrNotExist) || isFile(runningBinary, info) {
		return nil
	}
	running, err := os.Open(runningBinary)
	if err != nil {
		return err
	}
	defer running.Close()
	previous := f.binary() + ".previous"
	if _, err := writeBinary(previous, running); err != nil {
		return err
	}
	return errors.Join(os.Rename(previous, installed), datadir.Sync(filepath.Dir(installed)))
}

func isFile(path string, file fs.FileInfo) bool {
	info, err := os.Stat(path)
	return err == nil && os.SameFile(info, file)
}
