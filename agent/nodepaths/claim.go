package nodepaths

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// Mark is the name of the marker file that distinguishes Holt's directories from a kubelet's.
const Mark = ".holt"

// Directory describes one of the two directories of Paths.
type Directory struct {
	// Flag is the agent's flag that moves the directory, and Users are the programs that look for it.
	Flag, Users string

	in   func(*Paths) *string
	mark string // below the directory
}

// Directories returns the descriptions of Paths.Kubelet and Paths.Logs.
func Directories() [2]Directory {
	return [2]Directory{
		{"kubelet-dir", "CSI drivers and device plugins", func(p *Paths) *string { return &p.Kubelet }, Mark},
		{"log-dir", "log collectors", func(p *Paths) *string { return &p.Logs }, "containers/" + Mark},
	}
}

// Of returns the directory's path.
func (f Directory) Of(p Paths) string { return *f.in(&p) }

// Taken returns an error if a kubelet or another agent uses dir, or if that cannot be ruled out.
func (f Directory) Taken(dir, dataDir string) error {
	other := f.claimant(dir)
	if sameFile(other, dataDir) {
		return nil
	}
	if last, _ := Recorded(other); other != "" && f.Of(last) == dir { // a damaged record claims nothing
		return fmt.Errorf("another agent (data directory %s) is already using %s", other, dir)
	}
	pods, err := listForClaim(filepath.Join(dir, "pods"))
	if err != nil {
		return err
	}
	if len(pods) > 0 {
		return fmt.Errorf("%s contains pods from another Kubernetes installation", filepath.Join(dir, "pods"))
	}
	switch {
	case f.mark == Mark:
		if found, err := hasKubelet(dir); !found {
			return err
		}
		return fmt.Errorf("%s contains a kubelet's files", dir)
	case dir == DefaultLogs:
		if found, err := hasKubelet(DefaultKubelet); !found {
			return err
		}
		return fmt.Errorf("a kubelet (root directory %s) already writes its logs to %s", DefaultKubelet, dir)
	}
	return nil
}

// HasOwnKubelet reports whether the agent of dataDir has the directory Kubelet for itself. It is false if it cannot tell.
func (p Paths) HasOwnKubelet(dataDir string) bool {
	shared, err := hasKubelet(p.Kubelet)
	return err == nil && !shared && sameFile(Directory{mark: Mark}.claimant(p.Kubelet), dataDir)
}

// hasKubelet reports whether a kubelet is installed in dir or has run there. It leaves files that Holt never creates.
func hasKubelet(dir string) (bool, error) {
	entries, err := listForClaim(dir)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return slices.Contains([]string{"cpu_manager_state", "config.yaml", "kubeconfig", "kubeadm-flags.env", ".kubelet-keep", "pki"}, e.Name())
	}), err
}

// listForClaim lists dir. A path that is missing or is not a directory counts as empty, because nobody has files in it.
func listForClaim(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return entries, nil
	}
	return nil, fmt.Errorf("cannot check whether another Kubernetes installation uses the directory: %w", err)
}

// claimant returns the data directory that the mark in dir names, or "".
func (f Directory) claimant(dir string) string {
	data, _ := os.ReadFile(filepath.Join(dir, f.mark)) // a directory without a mark has no claimant
	return string(data)
}

func (f Directory) claim(dir, dataDir string) error {
	// A mark that is missing or cannot be read does not match, and is written again.
	if sameFile(f.claimant(dir), dataDir) {
		return nil
	}
	file := filepath.Join(dir, f.mark)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return datadir.WriteFile(file, []byte(dataDir))
}

// sameFile reports whether two paths lead to the same file. It reports false if either cannot be checked.
func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
