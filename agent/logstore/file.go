package logstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// ContainerBytes is how much of a container's logs is kept. The containers of a large pod share podBytes.
	ContainerBytes = 256 << 10
	podBytes       = 16 * ContainerBytes

	version   = 1
	maxHeader = 1 << 20
)

// header is the first line of a file.
type header struct {
	Version int         `json:"version"`
	Pod     podlogs.Pod `json:"pod"`
	Parts   []extent    `json:"parts"`
}

// extent describes one part. The parts follow the header in this order, and each container's newest part is first.
type extent struct {
	Container string `json:"container"`
	Size      uint32 `json:"size"`
}

// encode returns the content of a pod's file, or nothing if the pod has written nothing.
func encode(pod podlogs.Pod, logs *podLogs) (content []part, err error) {
	h := header{Version: version, Pod: pod}
	for name, parts := range logs.containers {
		room := min(ContainerBytes, podBytes/len(logs.containers))
		for _, p := range ends(parts, int64(room)) {
			h.Parts = append(h.Parts, extent{name, uint32(p.Size())})
			content = append(content, p)
		}
	}
	line, err := json.Marshal(h)
	if err != nil || len(content) == 0 {
		return nil, err
	}
	first := bytes.NewReader(append(line, '\n'))
	return slices.Insert(content, 0, part{SectionReader: io.NewSectionReader(first, 0, first.Size())}), nil
}

// ends cuts a container's parts to room bytes. Up to half is reserved for the earlier attempt, which tells why it crashed.
func ends(parts []part, room int64) (kept []part) {
	var reserved int64
	if i := slices.IndexFunc(parts, func(p part) bool { return p.earlier }); i >= 0 {
		reserved = min(room/2, size(parts[i:]))
	}
	for _, p := range parts {
		if p.earlier {
			reserved = 0
		}
		if n := min(p.Size(), room-reserved); n > 0 {
			kept = append(kept, part{SectionReader: io.NewSectionReader(p, p.Size()-n, n)})
			room -= n
		}
	}
	return kept
}

// write writes an entry's file atomically. The caller holds mu.
func (s *Store) write(e entry, content []part) error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	opts := datadir.Options{Durability: datadir.SyncNone, Temp: filepath.Join(s.dir, unfinished)}
	return datadir.Write(filepath.Join(s.dir, e.name), opts, func(f *os.File) error {
		for _, p := range content {
			if _, err := io.CopyN(f, p, p.Size()); err != nil {
				return err
			}
		}
		return os.Chtimes(f.Name(), e.removed, e.removed)
	})
}

// openKept opens the file of a deleted pod. The caller must close the logs. A header that cannot be read or decoded is
// reported as damage.
func (s *Store) openKept(name string) (podlogs.Pod, *podLogs, error) {
	f, err := os.Open(filepath.Join(s.dir, name))
	if err != nil {
		return podlogs.Pod{}, nil, err
	}
	var h header
	in := json.NewDecoder(io.LimitReader(f, maxHeader))
	if err := in.Decode(&h); err != nil || h.Version != version {
		return podlogs.Pod{}, nil, errors.Join(fmt.Errorf("%s is damaged, or was written by a newer release", f.Name()), f.Close())
	}
	logs := &podLogs{containers: map[string][]part{}, files: []*os.File{f}}
	offset := in.InputOffset() + 1
	for _, e := range h.Parts {
		logs.containers[e.Container] = append(logs.containers[e.Container], part{SectionReader: io.NewSectionReader(f, offset, int64(e.Size))})
		offset += int64(e.Size)
	}
	return h.Pod, logs, nil
}

func (s *Store) describe(name string) (podlogs.Pod, error) {
	pod, logs, err := s.openKept(name)
	if err == nil {
		logs.close()
	}
	return pod, err
}
