package logstore

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shim/crilog"
)

// part is one log file as it was when it was opened, or its end.
type part struct {
	*io.SectionReader
	// earlier says that the file is not of the container's latest attempt.
	earlier bool
}

func size(parts []part) (sum int64) {
	for _, p := range parts {
		sum += p.Size()
	}
	return sum
}

// podLogs are the open logs of one pod.
type podLogs struct {
	// containers has each container's parts, the newest first.
	containers map[string][]part
	files      []*os.File
	live       bool
}

func (l *podLogs) close() { crilog.CloseAll(l.files) }

// openLive opens a pod's logs in the node's log directory. Without the pod's directory it fails with os.ErrNotExist. The
// caller must close the logs, unless openLive fails.
func openLive(pod nodepaths.PodLog) (*podLogs, error) {
	top, err := os.Open(pod.PodLogs())
	if err != nil {
		return nil, err
	}
	defer top.Close()
	dir, err := crilog.OpenBelow(top, filepath.Base(pod.Dir("")), unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	containers, err := dir.ReadDir(0)
	if err != nil {
		return nil, err
	}
	logs := &podLogs{containers: map[string][]part{}, live: true}
	for _, c := range containers {
		if !c.IsDir() {
			continue
		}
		if err := logs.openContainer(dir, c.Name()); err != nil {
			logs.close()
			return nil, err
		}
	}
	return logs, nil
}

// openContainer adds a container's log files to l. After an error, the files opened so far stay in l for the caller to
// close.
func (l *podLogs) openContainer(pod *os.File, container string) error {
	dir, err := crilog.OpenBelow(pod, container, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return err
	}
	for i, attempt := range attempts(names) {
		files, err := crilog.OpenFiles(dir, strconv.Itoa(attempt)+".log")
		if err != nil {
			return err
		}
		l.files = append(l.files, files...)
		for _, f := range files {
			info, err := f.Stat()
			if err != nil {
				return err
			}
			l.containers[container] = append(l.containers[container], part{io.NewSectionReader(f, 0, info.Size()), i > 0})
		}
	}
	return nil
}

// attempts returns the numbers in the names of log files, the highest first. Names without a number are skipped.
func attempts(names []string) (numbers []int) {
	for _, name := range names {
		number, _, _ := strings.Cut(name, ".log")
		if n, err := strconv.Atoi(number); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	slices.Reverse(numbers)
	return slices.Compact(numbers)
}
