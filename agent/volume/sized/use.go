package sized

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// Use is a pod's request for a volume.
type Use struct {
	Pod  types.UID
	Name string
	// Options are the mountOptions. The first pod's options apply to the file system until the last pod has left.
	Options []string
	// Block is for volumeMode Block, and Alone for ReadWriteOncePod.
	Block, Alone bool
}

type podUse struct {
	aborted bool
	// leaving is true if the pod has stopped and is only waiting for the volume to be closed.
	leaving bool
}

var errNoCopy = errors.New("this node has no copy of the volume; run holt volume list to see where it is")

// Use opens a volume for a pod, and returns the directory or block device to bind-mount. After an error the caller retries,
// and RetrySignal tells it when to do so early. The caller must call Release in the end, even if Use failed.
func (m *Manager) Use(ctx context.Context, use Use) (path string, err error) {
	var changed <-chan struct{}
	if v, _ := m.find(use.Name); v != nil {
		v.locked(func() { changed = v.changed })
	}
	if path, err = m.use(ctx, use); err != nil {
		return "", useError{err, changed}
	}
	return path, nil
}

type useError struct {
	error
	changed <-chan struct{}
}

func (e useError) Unwrap() error { return e.error }

// RetrySignal returns a channel that is closed when the cause of an error of Use may be gone. It is nil for other errors.
func RetrySignal(err error) <-chan struct{} {
	e, _ := errors.AsType[useError](err)
	return e.changed
}

func (m *Manager) use(ctx context.Context, use Use) (path string, err error) {
	return m.withRecord(ctx, use.Name, func(v *volume, record *copies.VolumeCopies) (string, error) {
		switch {
		case record.Spec.Snapshot:
			return "", errors.New("it is a volume snapshot; to use its data, create a PersistentVolumeClaim whose dataSource is the snapshot")
		case moving(record):
			return "", errors.New("the volume is being moved to another node")
		case use.Block != (record.Spec.FSType == ""):
			return "", errors.New("its volumeMode does not match the disk image")
		}
		if err := volumedata.CheckNotMisplaced(record); err != nil {
			return "", err
		}
		if err := v.checkServes(record); err != nil {
			return "", err
		}
		if v.needsRemount(record, use) {
			if err := v.takeBack(ctx, errRemount); err != nil {
				return "", err
			}
		}
		if err := v.addPod(ctx, use); err != nil {
			return "", err
		}
		failpoint.Here(failpoint.DiskImageUseNoted)
		if err := v.note(func(s *state) { s.Options = strings.Join(use.Options, ",") }); err != nil {
			return "", err
		}
		return v.serve(ctx, record)
	})
}

// withRecord calls f while holding the volume's turn. It reads the record from a server, and fails unless the record has a
// copy on this node.
func (m *Manager) withRecord(ctx context.Context, name string, f func(*volume, *copies.VolumeCopies) (string, error)) (string, error) {
	v, err := m.awaitImage(ctx, name)
	if err != nil {
		return "", err
	}
	defer v.wake.raise()
	return inTurn(ctx, v, func() (string, error) {
		record, err := m.read(ctx, name)
		if err != nil {
			return "", err
		}
		// Do not reuse a mount that the previous agent left without users, because it may have been aborted. errPending
		// only means that the volume is deliberately kept open for the moment.
		if err := v.closeIfUnused(ctx); err != nil && err != errPending {
			return "", err
		}
		return f(v, record)
	})
}

// read fetches a record from a server. It returns errNoCopy unless the record has a copy on this node.
func (m *Manager) read(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record, err := m.cfg.API.Get(ctx, name)
	switch {
	case apierrors.IsNotFound(err) || apierrors.IsForbidden(err):
		return nil, errNoCopy
	case err != nil:
		return nil, err
	case m.own(record) == nil:
		return nil, errNoCopy
	}
	return record, nil
}

// awaitImage gives the worker of a new volume time to create the image, which spares the first pod a Warning and a backoff.
// After waitTimeout it returns the volume even if the image is still missing, unless the record has not arrived either.
func (m *Manager) awaitImage(ctx context.Context, name string) (*volume, error) {
	v, record := m.find(name)
	if m.own(record) == nil {
		if _, err := m.read(ctx, name); err != nil {
			return nil, err
		}
	}
	deadline := time.Now().Add(waitTimeout)
	for {
		own := m.own(record)
		if own != nil && (own.Size > 0 || own.Problem != "" || time.Now().After(deadline)) {
			return v, nil
		}
		if time.Now().After(deadline) || !sleep.For(ctx, 10*time.Millisecond) {
			break
		}
		v, record = m.find(name)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return nil, errors.New("the agent has not received the volume's record yet")
}

// checkCreated fails unless the node's copy has its image.
func (v *volume) checkCreated(record *copies.VolumeCopies) error {
	switch own := v.m.own(record); {
	case record.DeletionTimestamp != nil:
		return errors.New("the volume is being deleted")
	case own.Size == 0:
		return errors.New(cmp.Or(own.Problem, "its disk image is being created"))
	case record.Spec.Mirror != nil && own.Failed:
		return errors.New(cmp.Or(own.Problem, "its disk has failed"))
	}
	_, err := v.imageSize(record)
	return err
}

// checkServes fails unless the node's copy has the volume's data.
func (v *volume) checkServes(record *copies.VolumeCopies) error {
	if state := v.m.own(record).State; state != copies.Current {
		return fmt.Errorf("this node's copy is %s and may be missing writes; run holt volume list to see where the volume is", state)
	}
	return v.checkCreated(record)
}

// serve opens the volume for a pod or a holder.
// If it fails, the volume may stay open until its last user has left.
func (v *volume) serve(ctx context.Context, record *copies.VolumeCopies) (path string, err error) {
	// The image is about to change, so no other node has the same data anymore.
	if err := v.unmark(leaving, received, unclaimed); err != nil {
		return "", err
	}
	if path, err = v.open(ctx, record); err != nil {
		return "", err
	}
	if diskimage.GrowsMounted(record.Spec.FSType) {
		_ = v.growFileSystem(record, path) // if this fails, the worker retries and reports the error
	}
	// Store the capacity in the record before the first write, so that no node formats the volume again.
	if record.Spec.Capacity == 0 {
		record, err = v.m.read(ctx, v.name)
		if err != nil {
			return "", err
		}
		if err := v.report(ctx, record, v.m.own(record).Size, "", nil); err != nil {
			return "", err
		}
	}
	if record.Spec.FSType != "" {
		path = filepath.Join(v.mountDir, dataDirName)
	}
	return path, v.checkAborted()
}

// addPod registers a pod as a user of the volume, both in memory and as a marker file.
func (v *volume) addPod(ctx context.Context, use Use) error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	_, known := v.pods[use.Pod]
	switch {
	case ctx.Err() != nil: // the pod may have been released already
		return ctx.Err()
	case v.aborted:
		return ErrAborted
	case known:
	case v.holds > 0:
		return errHeld
	case use.Alone && v.podCount() > 0:
		return errors.New("another pod is using the volume, and its access mode is ReadWriteOncePod")
	default:
		if err := os.WriteFile(v.file(podPrefix+string(use.Pod)), nil, 0o600); err != nil {
			return err
		}
	}
	v.pods[use.Pod] = podUse{}
	return nil
}

// Release ends a pod's use of a volume. The caller has removed the pod's mount. The last pod closes the volume.
func (m *Manager) Release(ctx context.Context, pod types.UID, name string) error {
	v, _ := m.find(name)
	if v == nil {
		return nil
	}
	defer v.wake.raise()
	if !v.leave(pod) {
		return v.forget(pod)
	}
	ctx, cancel := context.WithTimeout(ctx, 3*waitTimeout)
	defer cancel()
	_, err := inTurn(ctx, v, func() (any, error) {
		v.keepUntil = time.Time{}
		if err := v.closeIfUnused(ctx); err != nil {
			return nil, err
		}
		return nil, v.forget(pod)
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("the volume's device is not responding")
	}
	return err
}

// leave marks a pod as stopped, and reports whether it was the last one. If so, it interrupts the worker, which may be
// waiting in Mirror.Open, and recalls the borrowers.
func (v *volume) leave(pod types.UID) (last bool) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	use, known := v.pods[pod]
	if !known {
		return false
	}
	v.pods[pod] = podUse{aborted: use.aborted, leaving: true}
	last = v.podCount() == 0
	if last {
		v.cancelStep()
		v.recall(errLastPodLeft)
	}
	return last
}

// forget undoes addPod. If a marker cannot be removed, the pod stays registered.
func (v *volume) forget(pod types.UID) error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	for _, prefix := range []string{podPrefix, abortedPrefix} {
		if err := removeFile(v.file(prefix + string(pod))); err != nil {
			return err
		}
	}
	delete(v.pods, pod)
	v.announce()
	return nil
}

// Uses returns the volumes that a pod has asked for and has not released.
func (m *Manager) Uses(pod types.UID) (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, v := range m.volumes {
		if _, ok := v.pods[pod]; ok {
			names = append(names, name)
		}
	}
	return names
}

// Pods returns all pods for which Uses is not empty. A pod may be listed twice.
func (m *Manager) Pods() (pods []types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		for uid := range v.pods {
			pods = append(pods, uid)
		}
	}
	return pods
}

// Used reports whether a volume is mounted, held, or requested by a pod. It becomes false before Mirror.Close is called.
func (m *Manager) Used(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.volumes[name]
	return v != nil && (v.active || v.holds > 0 || v.podCount() > 0)
}

func (v *volume) users() (pods, holds int) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	return v.podCount(), v.holds
}

// podCount counts the pods that are not leaving. The caller holds Manager.mu.
func (v *volume) podCount() (n int) {
	for _, use := range v.pods {
		if !use.leaving {
			n++
		}
	}
	return n
}
