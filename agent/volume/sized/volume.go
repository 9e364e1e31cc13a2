package sized

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// The names in a copy's folder, and in its file system.
const (
	imageFile     = "image"
	stateFile     = "copy.json"
	frozenFile    = "frozen"
	scratchFile   = "reflink"
	podPrefix     = "pod-"
	abortedPrefix = "aborted-"
	dataFolder    = "data"
)

// volume is the node's copy of one volume or volume snapshot.
type volume struct {
	m                    *Manager
	name                 string
	dir, image, mountDir string
	wake                 signal
	turn                 chan struct{} // full while a goroutine works on the copy's files, device or mount

	// Guarded by Manager.mu.
	record     *copies.VolumeCopies // nil if unknown or deleted
	pods       map[types.UID]podUse
	holds      int
	holdKind   holdKind
	active     bool // the device may be open
	aborted    bool
	hasWorker  bool
	cancelStep context.CancelFunc
	changed    chan struct{} // announce closes and replaces it

	// Guarded by turn.
	state     state
	closed    bool      // no mount and no device is left
	dropped   bool      // Mirror.Drop was the last call of Mirror
	refused   bool      // the last Mirror.Open has failed
	keepUntil time.Time // a holder or a copier waits for Mirror.Open, and a Close would undo its progress
	problem   string    // the last one that an Event has told
}

// state is what the node knows about its copy without a record. The keys are on the disk.
type state struct {
	ID       int64 `json:"id"`
	Mirrored bool  `json:"mirrored,omitempty"`
	// Capacity is written before the record's. The file system fills at least that much.
	Capacity int64 `json:"capacity,omitempty"`
	// Options are the mountOptions of the last pod, joined by commas.
	Options string `json:"options,omitempty"`
}

// add needs mu, except in Open.
func (m *Manager) add(name string) *volume {
	v := &volume{m: m, name: name, dir: m.Dir(name), image: m.ImagePath(name), mountDir: filepath.Join(m.cfg.MountDir, name),
		wake: make(signal, 1), turn: make(chan struct{}, 1), pods: map[types.UID]podUse{}, cancelStep: func() {},
		changed: make(chan struct{}), closed: true}
	m.volumes[name] = v
	m.added.raise()
	return v
}

func (v *volume) file(name string) string { return filepath.Join(v.dir, name) }

// load reads what an earlier agent has left.
func (v *volume) load() {
	v.closed, v.active = false, mounts.At(v.mountDir)
	data, err := os.ReadFile(v.file(stateFile))
	if err == nil {
		err = json.Unmarshal(data, &v.state)
	}
	entries, listErr := os.ReadDir(v.dir)
	if listErr != nil || err != nil && !errors.Is(err, fs.ErrNotExist) {
		v.m.cfg.Log.Warn("the notes about a disk image are unreadable; its record replaces them", "volume", v.name, "error", errors.Join(err, listErr))
	}
	for _, e := range entries {
		if uid, ok := strings.CutPrefix(e.Name(), podPrefix); ok {
			v.pods[types.UID(uid)] = podUse{}
		} else if uid, ok := strings.CutPrefix(e.Name(), abortedPrefix); ok {
			v.pods[types.UID(uid)] = podUse{aborted: true}
			v.aborted = true
		}
	}
}

// note changes the state. It writes only a change, so a full disk keeps no pod from its volume.
func (v *volume) note(change func(*state)) error {
	next := v.state
	change(&next)
	if next == v.state {
		return nil
	}
	data, err := json.Marshal(next)
	if err == nil {
		err = datadir.WriteFile(v.file(stateFile), data)
	}
	if err == nil {
		v.state = next
	}
	return err
}

// patience is how long a caller waits for a volume's turn, or for its image, before it gets an error.
const patience = 10 * time.Second

var errBusy = errors.New("the volume is being copied, grown or checked, or its device does not answer")

func (v *volume) takeTurn(ctx context.Context) error {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case v.turn <- struct{}{}:
		return nil
	case <-timer.C:
		return errBusy
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (v *volume) endTurn() { <-v.turn }

// inTurn calls f in the volume's turn. A device may hang, so inTurn returns when ctx ends. f keeps the turn until it returns.
func inTurn[T any](ctx context.Context, v *volume, f func() (T, error)) (result T, err error) {
	if err := v.takeTurn(ctx); err != nil {
		return result, err
	}
	return mounts.Await(ctx, func() (T, error) {
		defer v.endTurn()
		return f()
	})
}

// announce wakes the pods that wait for the volume, and the workers that wait to copy it. The caller holds Manager.mu.
func (v *volume) announce() {
	close(v.changed)
	v.changed = make(chan struct{})
	for _, other := range v.m.volumes {
		if r := other.record; r != nil && r.Spec.Source == v.name && r.Spec.Capacity == 0 {
			other.wake.raise()
		}
	}
}

// locked calls f with Manager.mu.
func (v *volume) locked(f func()) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	f()
}

func removeFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
