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

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// The names in a copy's directory, and in its file system.
const (
	imageFile     = "image"
	stateFile     = "copy.json"
	frozenFile    = "frozen"
	scratchFile   = "reflink"
	podPrefix     = "pod-"
	abortedPrefix = "aborted-"
	dataDirName   = "data"
)

// volume is the node's copy of one volume or volume snapshot.
type volume struct {
	m                    *Manager
	name                 string
	dir, image, mountDir string
	wake                 signal
	turn                 chan struct{} // a lock that is held while a goroutine works on the copy's files, device or mount

	// Guarded by Manager.mu.
	record     *copies.VolumeCopies // nil if unknown or deleted
	pods       map[types.UID]podUse
	holds      int
	holdKind   holdKind
	borrowers  map[*borrower]bool
	active     bool // the device may be open
	aborted    bool
	hasWorker  bool
	cancelStep context.CancelFunc
	changed    chan struct{} // announce closes and replaces it
	// unsavedLeaving is the content of the marker leaving, if that could not be written.
	unsavedLeaving string

	// Guarded by turn.
	state      state
	closed     bool      // no mount and no device is left
	dropped    bool      // Mirror.Drop was the last call of Mirror
	openFailed bool      // the last Mirror.Open has failed
	keepUntil  time.Time // delays closing while a holder or copier waits for Mirror.Open; a Close would undo its progress
	problem    string    // the last problem that was reported in an Event
}

// state is what the node knows about its copy without a record. It is stored in stateFile, so the JSON keys must not
// change.
type state struct {
	ID       int64 `json:"id"`
	Mirrored bool  `json:"mirrored,omitempty"`
	// Capacity is saved here before it is written to the record. The file system is at least this large.
	Capacity int64 `json:"capacity,omitempty"`
	// Options are the mountOptions of the last pod, joined by commas.
	Options string `json:"options,omitempty"`
}

// add registers a new volume. The caller holds mu, unless the Manager is still being opened.
func (m *Manager) add(name string) *volume {
	v := &volume{
		m:          m,
		name:       name,
		dir:        m.Dir(name),
		image:      m.ImagePath(name),
		mountDir:   filepath.Join(m.cfg.MountDir, name),
		wake:       make(signal, 1),
		turn:       make(chan struct{}, 1),
		pods:       map[types.UID]podUse{},
		borrowers:  map[*borrower]bool{},
		cancelStep: func() {},
		changed:    make(chan struct{}),
		closed:     true,
	}
	m.volumes[name] = v
	m.added.raise()
	return v
}

func (v *volume) file(name string) string { return filepath.Join(v.dir, name) }

// load reads the state and the markers that the previous agent left. It only logs a failure, and continues with whatever it
// could read.
func (v *volume) load() {
	v.closed = false
	v.active = mounts.At(v.mountDir) // false if it cannot tell
	saved, err := readState(v.dir)
	v.state = saved
	entries, listErr := os.ReadDir(v.dir)
	stateUnreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if stateUnreadable || listErr != nil {
		v.m.cfg.Log.Warn("cannot read the saved state of a disk image; rebuilding it from the volume's record",
			"volume", v.name, "error", errors.Join(err, listErr))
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

// note applies change to the state and saves it. It writes nothing if the state is unchanged, so a full disk does not keep
// a pod from mounting its volume.
func (v *volume) note(change func(*state)) error {
	next := v.state
	change(&next)
	if next == v.state {
		return nil
	}
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if err := datadir.WriteFile(v.file(stateFile), data); err != nil {
		return err
	}
	v.state = next
	return nil
}

// waitTimeout is how long a caller waits for a volume's turn, or for its image, before it gets an error.
const waitTimeout = 10 * time.Second

var errBusy = errors.New("the volume is being copied, expanded or checked, or its device is not responding")

func (v *volume) takeTurn(ctx context.Context) error {
	timer := time.NewTimer(waitTimeout)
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

// inTurn calls f while holding the volume's turn. Because a device may hang, inTurn returns as soon as ctx is canceled. In
// that case f keeps running, and keeps the turn until it returns.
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

// locked calls f while holding Manager.mu.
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
