package csi

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// nodeVolume is a volume that pods of this node share, from the first attempt to publish it until it is unstaged.
type nodeVolume struct {
	id volumeID
	// turn is held during each call that changes the volume, and guards its records.
	turn turn

	// The rest is guarded by Node.mu.
	pods      map[types.UID]bool
	inUse     bool // it belongs in the Node's volumesInUse
	unstaging bool // unstageUnused runs
}

// volume finds or adds a volume. The caller holds mu.
func (n *Node) volume(id volumeID) *nodeVolume {
	if n.volumes[id] == nil {
		n.volumes[id] = &nodeVolume{id: id, turn: newTurn(), pods: map[types.UID]bool{}}
	}
	return n.volumes[id]
}

// use keeps a volume staged until release.
func (n *Node) use(id volumeID, pod types.UID) *nodeVolume {
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.volume(id)
	v.pods[pod] = true
	return v
}

// useAlone is like use, for a ReadWriteOncePod volume. The agent has to enforce that mode, because a pod with nodeName
// bypasses the scheduler, and drivers are not required to check.
func (n *Node) useAlone(id volumeID, pod types.UID) (*nodeVolume, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.volume(id)
	if len(v.pods) > 0 && !v.pods[pod] {
		return nil, errors.New("volume uses the ReadWriteOncePod access mode and is already in use by another pod")
	}
	v.pods[pod] = true
	return v, nil
}

// Holders returns the pods that need Unpublish. A pod may appear more than once.
func (n *Node) Holders() (pods []types.UID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, v := range n.volumes {
		pods = slices.AppendSeq(pods, maps.Keys(v.pods))
	}
	return pods
}

// release lets Run unstage the volumes that only this pod has used.
func (n *Node) release(pod types.UID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, v := range n.volumes {
		if v.pods[pod] {
			delete(v.pods, pod)
			n.wakeUp()
		}
	}
}

// stage is called for each pod, because the call is idempotent and a reboot undoes it. The caller holds the volume's turn.
func (n *Node) stage(ctx context.Context, p *publication) error {
	secrets, err := n.secrets(ctx, p.source.NodeStageSecretRef)
	if err != nil {
		return err
	}
	dir := n.stageDir(p.id())
	staged := p.record
	staged.Target = ""
	// An unreadable record is ignored here, because write reads it again and returns the error.
	if old, err := readRecord(dir); err == nil && old != nil { // perhaps for another PersistentVolume with this handle
		staged.Staging = old.Staging
		p.record.Staging = old.Staging
	}
	fresh, err := staged.write(dir)
	if err != nil {
		return err
	}
	// If this fails, the record stays, and unstage removes it once no pod uses the volume.
	if err := makeDir(staged.Staging); err != nil {
		return err
	}
	failpoint.Here(failpoint.StageNoted)
	err = p.driver.change(ctx, "NodeStageVolume", stageRequest{
		VolumeID: staged.Handle, PublishContext: p.context, StagingPath: n.cfg.Paths.ForPods(staged.Staging),
		Capability: p.capability(), Secrets: secrets, VolumeContext: p.source.VolumeAttributes})
	// If the driver has rejected the first attempt, there is nothing to undo, so remove the record. After any other failure
	// the volume may be staged, and unstage needs the record.
	if fresh && isFinalError(err) {
		return errors.Join(err, n.forget(dir, staged.Staging))
	}
	failpoint.Here(failpoint.Staged)
	return err
}

// makeDir creates dir unless it is a mount point. It avoids touching a mount point, because its file system may hang.
func makeDir(dir string) error {
	// At returns false if it cannot tell, and MkdirAll then runs as usual.
	if mounts.At(dir) {
		return nil
	}
	return os.MkdirAll(dir, 0o750)
}

// takeUnused marks the volumes that have no pods as being unstaged, and returns them. The caller must run unstageUnused for
// each.
func (n *Node) takeUnused() (unused []*nodeVolume) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, v := range n.volumes {
		if len(v.pods) == 0 && !v.unstaging {
			v.unstaging = true
			unused = append(unused, v)
		}
	}
	return unused
}

// unstageUnused tries until the volume is unstaged or used again, or ctx ends.
func (n *Node) unstageUnused(ctx context.Context, v *nodeVolume) {
	retry := backoff.Policy{First: 250 * time.Millisecond, Max: 20 * time.Second}
	for delay := retry.First; ; delay = retry.Next(delay) {
		err := v.turn.with(ctx, func() error { return n.unstage(ctx, v) })
		if err == nil {
			break
		}
		if ctx.Err() == nil {
			n.cfg.Log.Warn("cannot unstage a volume; will retry", "volume", v.id.Handle, "error", err)
			n.cfg.Event(corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: n.cfg.Name, UID: types.UID(n.cfg.Name)},
				corev1.EventTypeWarning, "FailedUnmount", "The volume "+v.id.Handle+" could not be unstaged, so it is still attached: "+err.Error())
		}
		if !sleep.For(ctx, delay) {
			return
		}
	}
	n.wakeUp()
}

// unstage unstages a volume, unless a pod has started to use it again. It clears v.unstaging if it returns nil. The caller
// holds the volume's turn.
func (n *Node) unstage(ctx context.Context, v *nodeVolume) error {
	n.mu.Lock()
	v.unstaging = len(v.pods) == 0
	unused := v.unstaging
	n.mu.Unlock()
	if !unused {
		return nil
	}
	dir := n.stageDir(v.id)
	r, err := readRecord(dir)
	if err != nil {
		return err
	}
	if r != nil {
		err = n.undo(ctx, "NodeUnstageVolume", r, dir, r.Staging, failpoint.Unstaged)
	} else {
		err = n.forget(dir, filepath.Join(dir, "globalmount"))
	}
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	v.inUse = false
	v.unstaging = false
	if len(v.pods) == 0 {
		delete(n.volumes, v.id)
	}
	return nil
}

// undo has the driver unstage or unpublish a path, and then removes the record in dir.
func (n *Node) undo(ctx context.Context, method string, r *record, dir, path string, done failpoint.Point) error {
	d, err := n.driver(ctx, r.Driver)
	if err != nil {
		return err
	}
	err = d.call(ctx, method, undoRequest{r.Handle, n.cfg.Paths.ForPods(path)}, new(grpc.Empty))
	// A volume that no longer exists must not block the deletion of its pod. forget checks that nothing is mounted.
	if err != nil && grpc.StatusOf(err).Code != grpc.NotFound {
		return err
	}
	failpoint.Here(done)
	return n.forget(dir, path)
}
