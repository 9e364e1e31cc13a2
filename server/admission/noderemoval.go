package admission

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/kinds"
)

// maxNamedVolumes bounds the warnings of one deletion.
const maxNamedVolumes = 20

// NodeRemoval is the step that warns about the volumes and volume snapshots on a node that is being deleted. It never
// rejects the deletion.
func NodeRemoval(_ context.Context, a *Attributes) error {
	node, ok := a.Old.(*corev1.Node)
	if !ok || a.Operation != Delete {
		return nil
	}
	var losses []string
	for o := range a.View.List("persistentvolumes", "") {
		if localvolume.NodeOf(o.Value.(*corev1.PersistentVolume)) == node.Name {
			losses = append(losses, volumeTitle(a, o.Name)+" loses its data")
		}
	}
	for o := range a.View.ByIndex(copies.Store, kinds.ByCopy, node.Name) {
		switch spec := &o.Value.(*copies.VolumeCopies).Spec; {
		case spec.Loss(node.Name) == "" || o.Value.GetDeletionTimestamp() != nil:
		case spec.Snapshot:
			losses = append(losses, "volume snapshot "+o.Name+" "+spec.Loss(node.Name))
		default:
			losses = append(losses, volumeTitle(a, o.Name)+" "+spec.Loss(node.Name))
		}
	}
	for _, loss := range losses[:min(len(losses), maxNamedVolumes)] {
		a.Warn(fmt.Sprintf("unless node %s returns, %s", node.Name, loss))
	}
	if more := len(losses) - maxNamedVolumes; more > 0 {
		a.Warn(fmt.Sprintf("%d more volumes or volume snapshots are on the node; see holt volume list --node %s", more, node.Name))
	}
	return nil
}

func volumeTitle(a *Attributes, name string) string {
	if pv, ok := find[*corev1.PersistentVolume](a, fsm.Key{Resource: "persistentvolumes", Name: name}); ok && pv.Spec.ClaimRef != nil {
		return fmt.Sprintf("volume %s (claim %s/%s)", name, pv.Spec.ClaimRef.Namespace, pv.Spec.ClaimRef.Name)
	}
	return "volume " + name
}
