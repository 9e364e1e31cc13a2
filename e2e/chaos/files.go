package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// withEmptyDir has the workloads that mount an emptyDir at /files.
var withEmptyDir = map[string]bool{"scratch": true, "cache": true}

// markPath leads through the container's own mounts, so it shows what the pod sees.
func markPath(c judge.Container) string {
	containerRoot := filepath.Join("/proc", strconv.Itoa(c.PID), "root")
	return filepath.Join(containerRoot, "files", "mark")
}

// markFiles writes and syncs a file in every emptyDir, and returns the UIDs of their pods.
func markFiles(running []judge.Container) (marked map[string]bool, err error) {
	marked = map[string]bool{}
	for _, c := range running {
		if !withEmptyDir[c.Pod.Workload()] {
			continue
		}
		if err := datadir.WriteFile(markPath(c), []byte(c.Pod.UID)); err != nil {
			return nil, fmt.Errorf("writing to the emptyDir of %s: %w", c.Pod, err)
		}
		marked[c.Pod.UID] = true
	}
	return marked, nil
}

// lostFiles returns the marked pods that are running without their file.
func lostFiles(running []judge.Container, marked map[string]bool) (lost []judge.Pod, err error) {
	for _, c := range running {
		if !marked[c.Pod.UID] {
			continue
		}
		mark, err := os.ReadFile(markPath(c))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("reading the emptyDir of %s: %w", c.Pod, err)
		}
		if string(mark) != c.Pod.UID {
			lost = append(lost, c.Pod)
		}
	}
	return lost, nil
}
