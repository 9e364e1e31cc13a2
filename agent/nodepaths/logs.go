package nodepaths

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// PodLog names the logs of one pod. No part has an underscore, except perhaps the UID of a static pod.
type PodLog struct {
	Paths
	Namespace, Name, UID string
}

// OwnLogs lists the pods whose logs Holt has created. If reading the directory fails, it returns what it found so far with
// the error.
func (p Paths) OwnLogs() ([]PodLog, error) {
	entries, err := readDir(p.PodLogs())
	var own []PodLog
	for _, e := range entries {
		parts := strings.SplitN(e.Name(), "_", 3)
		// A directory whose mark cannot be found is not treated as Holt's.
		if _, err := os.Lstat(filepath.Join(p.PodLogs(), e.Name(), Mark)); err == nil && len(parts) == 3 {
			own = append(own, PodLog{p, parts[0], parts[1], parts[2]})
		}
	}
	return own, err
}

func (l PodLog) dirName() string { return l.Namespace + "_" + l.Name + "_" + l.UID }

// Dir is the directory of a container's logs. Without a container it is the pod's directory.
func (l PodLog) Dir(container string) string {
	return filepath.Join(l.PodLogs(), l.dirName(), container)
}

// File is the log of a container's attempt.
func (l PodLog) File(container string, attempt int) string {
	return filepath.Join(l.PodLogs(), l.Relative(container, attempt))
}

// Relative is File's path below PodLogs.
func (l PodLog) Relative(container string, attempt int) string {
	return filepath.Join(l.dirName(), container, strconv.Itoa(attempt)+".log")
}

// Make creates the directory for a container's logs.
func (l PodLog) Make(container string) error {
	if err := os.MkdirAll(l.Dir(container), 0o755); err != nil {
		return err
	}
	return unlessExists(unix.Mknod(l.Dir(Mark), unix.S_IFREG|0o644, 0), "mark", l.Dir(""))
}

// Link links a log into ContainerLogs, under a name from which collectors read the pod, the container and its ID.
func (l PodLog) Link(container string, attempt int, id string) error {
	const suffix = ".log"
	name := l.Name + "_" + l.Namespace + "_" + container + "-" + id
	link := filepath.Join(l.ContainerLogs(), name[:min(len(name), unix.NAME_MAX-len(suffix))]+suffix)
	target := l.File(container, attempt)
	if l.Logs != DefaultLogs { // collectors see the directory under another name
		target = "../pods/" + l.Relative(container, attempt)
	}
	// If Readlink fails, there is usually no link yet. Anything else that has the name stays in place.
	if old, err := os.Readlink(link); err == nil && old != target { // a name that is cut can lack the ID
		if err := os.Remove(link); err != nil {
			return err
		}
	}
	// v0.1.0 and v0.2.0 have left their directories without a mark.
	if err := l.Make(container); err != nil {
		return err
	}
	if err := os.MkdirAll(l.ContainerLogs(), 0o755); err != nil {
		return err
	}
	return unlessExists(unix.Symlink(target, link), "link", link)
}

// Unlink removes the link to a log.
func (l PodLog) Unlink(container string, attempt int) error {
	return l.unlink(l.Relative(container, attempt))
}

// Remove removes the pod's logs and their links.
func (l PodLog) Remove() error {
	if err := l.unlink(l.dirName() + "/"); err != nil {
		return err
	}
	return os.RemoveAll(l.Dir(""))
}

// unlink removes the pod's links whose targets, below PodLogs, begin with prefix. It removes as many as it can, even from a
// partial listing, and returns all errors together.
func (l PodLog) unlink(prefix string) error {
	entries, err := readDir(l.ContainerLogs())
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), l.Name+"_") {
			continue
		}
		link := filepath.Join(l.ContainerLogs(), e.Name())
		if target, _ := os.Readlink(link); strings.Contains(target, "/pods/"+prefix) { // a file has no target
			err = errors.Join(err, os.RemoveAll(link))
		}
	}
	return err
}

// readDir treats a missing directory as empty.
func readDir(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

func unlessExists(err error, op, path string) error {
	if err == nil || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}
