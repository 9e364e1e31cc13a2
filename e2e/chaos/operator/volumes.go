package operator

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

var volumeSnapshots = schema.GroupVersionResource{Group: "snapshot.storage.k8s.io", Version: "v1", Resource: "volumesnapshots"}

func moveCommand(c claim, node string) []string {
	return []string{"volume", "move", c.name, "-n", c.namespace, "--to", node}
}

// prepareMove stops the PVC's pod, and chooses another node for its volume. It returns "" if the volume is not usable.
func (r *run) prepareMove(ctx context.Context, c claim) (target string) {
	r.stopPod(ctx, c)
	data, ok := usable(r.look(ctx), c)
	if !ok {
		return ""
	}
	return r.nodeOtherThan(data.Node)
}

// move moves a volume. That has to succeed if the volume is healthy and the node has no data with its name.
func (r *run) move(ctx context.Context, c claim, node string) {
	r.stopPod(ctx, c)
	view := r.look(ctx)
	data, healthy := usable(view, c)
	_, occupied := view.Find(data.Volume, node)
	if healthy && !occupied {
		r.insist(ctx, moveCommand(c, node)...)
		return
	}
	_, _ = r.holt(ctx, moveCommand(c, node)...) // it may be rejected, and the check shows whether it did harm
}

func (r *run) moveAway(ctx context.Context, c claim) {
	target := r.prepareMove(ctx, c)
	if target != "" {
		r.move(ctx, c, target)
	}
}

func (r *run) interruptMove(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	target := r.prepareMove(ctx, c)
	if target == "" || r.interrupt(ctx, moveCommand(c, target)...) {
		return
	}
	r.check(ctx)
	if r.oneIn(2) {
		r.move(ctx, c, target)
	}
	r.write(ctx, c, "")
}

// saveDuringMove returns a backup whose records show a move in progress, unless the move was too quick for that. The data
// flows through the command, so stopping the command holds the move.
func (r *run) saveDuringMove(ctx context.Context, c claim) (backup string) {
	target := r.prepareMove(ctx, c)
	if target == "" {
		return r.save(ctx)
	}
	volume := r.volumeOf(ctx, c)
	r.during(ctx, moveCommand(c, target), func(command *background) {
		end := time.Now().Add(shortWait)
		for !r.moving(ctx, volume) && time.Now().Before(end) && ctx.Err() == nil {
			harness.Sleep(ctx, 2*time.Millisecond)
		}
		command.signal(syscall.SIGSTOP)
		backup = r.save(ctx)
		r.say("the backup has the move in progress: %t", r.moving(ctx, volume))
		command.signal(syscall.SIGCONT)
	})
	return backup
}

func (r *run) moving(ctx context.Context, volume string) bool {
	var record copies.VolumeCopies
	if r.get(ctx, copies.Resource, "", volume, &record) {
		return len(record.Spec.Copies) > 1
	}
	var pv corev1.PersistentVolume
	return r.get(ctx, harness.Volumes, "", volume, &pv) && localvolume.MoveOf(&pv).Active
}

// interruptImport overwrites a volume with its own export, so every token is owed whether or not the import finishes.
func (r *run) interruptImport(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	r.stopPod(ctx, c)
	archive := filepath.Join(r.Dir, r.newName("export-")+".tar")
	if _, ok := r.insist(ctx, "volume", "export", c.name, archive, "-n", c.namespace); !ok {
		return
	}
	command := []string{"volume", "import", c.name, archive, "-n", c.namespace, "--overwrite"}
	if !r.interrupt(ctx, command...) {
		r.check(ctx)
		r.insist(ctx, command...)
	}
	r.write(ctx, c, "")
}

// clone fills a new PVC from a sized volume, either directly or through a volume snapshot. The snapshot stays until the
// next one is taken in its namespace, so that restores and deletions meet it.
func (r *run) clone(ctx context.Context) {
	source := r.usedClaim(ctx, sized)
	r.stopPod(ctx, source)
	data, ok := usable(r.look(ctx), source)
	if !ok {
		return
	}
	var original corev1.PersistentVolumeClaim
	if !r.get(ctx, harness.Claims, source.namespace, source.name, &original) {
		return
	}
	from := corev1.TypedLocalObjectReference{Kind: "PersistentVolumeClaim", Name: source.name}
	if r.oneIn(2) {
		from = r.takeSnapshot(ctx, source)
	}
	c := r.newClaim(ctx, sized, func(pvc *corev1.PersistentVolumeClaim) {
		pvc.Namespace = source.namespace
		pvc.Spec.DataSource = &from
		pvc.Spec.Resources = original.Spec.Resources // a PVC that was restored from a backup can be larger than the others
	})
	if r.write(ctx, c, "") {
		r.ledger.Clone(data, r.volumeOf(ctx, c), r.step)
	}
}

func (r *run) takeSnapshot(ctx context.Context, c claim) corev1.TypedLocalObjectReference {
	r.say("take a volume snapshot of %s", c)
	r.retry(ctx, "the older volume snapshots are deleted", func(ctx context.Context) error {
		return r.cluster.FailoverAPI.Delete(ctx, volumeSnapshots, c.namespace, "", metav1.DeleteOptions{})
	})
	name := r.newName("snapshot-")
	r.create(ctx, volumeSnapshots, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": volumeSnapshots.GroupVersion().String(),
		"kind":       "VolumeSnapshot",
		"metadata":   map[string]any{"namespace": c.namespace, "name": name},
		"spec":       map[string]any{"source": map[string]any{"persistentVolumeClaimName": c.name}},
	}})
	return corev1.TypedLocalObjectReference{APIGroup: &volumeSnapshots.Group, Kind: "VolumeSnapshot", Name: name}
}

// noteDeletion tells the ledger that the volume's PVC is about to be deleted. It reports whether the volume goes with it.
func (r *run) noteDeletion(ctx context.Context, volume string) bool {
	var pv corev1.PersistentVolume
	if volume == "" || !r.get(ctx, harness.Volumes, "", volume, &pv) {
		return false
	}
	if pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
		return false
	}
	r.ledger.Delete(volume, r.disks(ctx))
	return true
}

// awaitDeleted gives deleted volumes the time to reach the trash, so that the next step knows what is in there. A volume
// whose node is gone may never get that far.
func (r *run) awaitDeleted(ctx context.Context, volumes ...string) {
	inUse := func(row judge.Row) bool { return slices.Contains(volumes, row.Volume) && !row.Unused() }
	err := await(ctx, rescanTime, "the deleted volumes are out of use", func(context.Context) error {
		rows := r.rows(ctx)
		i := slices.IndexFunc(rows, inUse)
		if i >= 0 {
			return fmt.Errorf("%s is %s", rows[i].Volume, rows[i])
		}
		return nil
	})
	if err != nil {
		r.say("%v", err)
	}
}

func (r *run) deleteClaim(ctx context.Context, c claim) {
	r.say("delete the PVC %s", c)
	r.stopPod(ctx, c)
	volume := r.volumeOf(ctx, c)
	deleted := r.noteDeletion(ctx, volume)
	r.remove(ctx, harness.Claims, c.namespace, c.name)
	r.awaitGone(ctx, harness.Claims, c.namespace, c.name)
	if deleted {
		r.awaitDeleted(ctx, volume)
	}
}

func (r *run) deleteNamespace(ctx context.Context, namespace string) {
	r.say("delete the namespace %s", namespace)
	var deleted []string
	for _, pvc := range r.claims(ctx, namespace) {
		if r.noteDeletion(ctx, pvc.Spec.VolumeName) {
			deleted = append(deleted, pvc.Spec.VolumeName)
		}
	}
	r.remove(ctx, harness.Namespaces, "", namespace)
	r.awaitGone(ctx, harness.Namespaces, "", namespace)
	r.awaitDeleted(ctx, deleted...)
}

func (r *run) patchVolume(ctx context.Context, volume, patch string) {
	r.say("patch %s with %s", volume, patch)
	r.retry(ctx, volume+" is patched", func(ctx context.Context) error {
		err := r.cluster.FailoverAPI.Patch(ctx, harness.Volumes, "", volume, "", types.MergePatchType, []byte(patch), &corev1.PersistentVolume{})
		return ignore(err, apierrors.IsNotFound)
	})
}

// rescue saves the volume of a Terminating PVC with Retain, and attaches it to a new PVC with the same name. It does that
// with holt volume adopt, or in the way that works in any Kubernetes cluster.
func (r *run) rescue(ctx context.Context, c claim, volume string) {
	var old corev1.PersistentVolumeClaim
	if !r.get(ctx, harness.Claims, c.namespace, c.name, &old) {
		r.must(errors.New("the PVC " + c.String() + " is gone, although a pod uses it"))
		return
	}
	r.patchVolume(ctx, volume, `{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}`)
	r.stopPod(ctx, c)
	r.awaitGone(ctx, harness.Claims, c.namespace, c.name)
	if r.oneIn(2) && r.ledger.Trash {
		r.insist(ctx, "volume", "adopt", volume, c.name, "-n", c.namespace)
	} else {
		r.patchVolume(ctx, volume, `{"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}`)
		pvc := harness.Claim(c.name, *old.Spec.StorageClassName, volumeSize)
		pvc.Namespace = c.namespace
		pvc.Spec.VolumeName = volume
		r.create(ctx, harness.Claims, pvc)
	}
	r.awaitUsable(ctx, c, judge.Stuck)
}

// awaitUsable waits for a PVC that has just been repaired, and records a violation of the kind if it stays unusable.
func (r *run) awaitUsable(ctx context.Context, c claim, kind judge.Kind) (data judge.Copy, ok bool) {
	err := await(ctx, r.Settle, "the PVC is healthy", func(context.Context) error {
		view := r.look(ctx)
		data, ok = usable(view, c)
		if !ok {
			return fmt.Errorf("holt volume list shows %v", view.Rows)
		}
		return nil
	})
	if err != nil {
		r.record(ctx, judge.Violation{Kind: kind, Subject: c.String(), Evidence: err.Error()})
	}
	return data, ok
}

// discard gives up what nobody uses: the Released volumes, and about half of the unclaimed data.
func (r *run) discard(ctx context.Context) {
	view := r.look(ctx)
	for _, row := range view.Rows {
		var pv corev1.PersistentVolume
		switch {
		case row.Health == judge.Unclaimed:
			r.discardData(ctx, view, row)
		case !row.Unused() && r.get(ctx, harness.Volumes, "", row.Volume, &pv) && pv.Status.Phase == corev1.VolumeReleased:
			r.ledger.Delete(row.Volume, view.Disks)
			r.patchVolume(ctx, row.Volume, `{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}`)
			r.awaitDeleted(ctx, row.Volume)
		}
	}
}

// discardData only discards what Holt offers to discard, so the command has to succeed.
func (r *run) discardData(ctx context.Context, view judge.View, row judge.Row) {
	data, exists := view.Find(row.Volume, row.Nodes[0])
	if !exists || !strings.Contains(row.Next, "holt volume discard") || r.oneIn(2) {
		return
	}
	r.ledger.GiveUp(data)
	if _, err := r.holt(ctx, "volume", "discard", data.Volume, "--node", data.Node, "--yes"); err != nil {
		r.record(ctx, judge.Violation{Kind: judge.BadAdvice, Subject: row.Volume, Evidence: err.Error()})
	}
}

func (r *run) emptyTrash(ctx context.Context) {
	if !r.ledger.Trash {
		return
	}
	harness.Sleep(ctx, calm) // the nodes report what the last step has put into the trash
	r.ledger.EmptyTrash(r.look(ctx))
	r.insist(ctx, "volume", "trash", "empty", "--yes")
	harness.Sleep(ctx, calm) // and then that it is gone, so that no advice refers to it
}

// neverMounted returns the local volumes whose directory has not been created yet.
func (r *run) neverMounted(ctx context.Context) (names []string) {
	r.retry(ctx, "the volumes are listed", func(ctx context.Context) error {
		list, err := harness.List[corev1.PersistentVolumeList](ctx, r.cluster.FailoverAPI, harness.Volumes, "", "")
		if err != nil {
			return err
		}
		for _, pv := range list.Items {
			if localvolume.NodeOf(&pv) != "" && pv.Annotations[localvolume.MadeAnnotation] == "" {
				names = append(names, pv.Name)
			}
		}
		return nil
	})
	return names
}
