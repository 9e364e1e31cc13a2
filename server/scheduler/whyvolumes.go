package scheduler

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// boundVolume is a volume that a pod already has. It holds data, so no advice may lead to deleting or replacing it.
type boundVolume struct {
	claim *corev1.PersistentVolumeClaim
	pv    *corev1.PersistentVolume
	// nodes are those that have the volume or can reach it, sorted by name.
	nodes []string
}

// boundVolumes returns the bound volumes of the pod that is being explained.
func boundVolumes(cache *clusterCache) []boundVolume {
	s := cache.attempt.volumes
	if s == nil || s.stop != "" {
		return nil
	}
	var all []boundVolume
	for _, claim := range s.claims {
		if !volumeutil.FullyBound(claim) {
			continue
		}
		volume := boundVolume{claim: claim, pv: volumeutil.Volume(s.view, claim.Spec.VolumeName)}
		record := s.records[claimKey{Namespace: claim.Namespace, Name: claim.Name}]
		for _, slot := range cache.order {
			node := cache.slots[slot].obj
			if volumeutil.Reachable(volume.pv, node) && (record == nil || record.Serves(node.Name)) {
				volume.nodes = append(volume.nodes, node.Name)
			}
		}
		all = append(all, volume)
	}
	return all
}

func (b *boundVolume) isOn(node string) bool {
	_, found := slices.BinarySearch(b.nodes, node)
	return found
}

// absentFrom returns the volumes that a pod on the node could not use.
func absentFrom(node string, volumes []boundVolume) []boundVolume {
	return slices.DeleteFunc(slices.Clone(volumes), func(b boundVolume) bool { return b.isOn(node) })
}

// command returns a command of holt volume for the claim's namespace.
func (b *boundVolume) command(arguments string) string {
	return holtapi.InNamespace("holt volume "+arguments, b.claim.Namespace)
}

// withVolumeHelp adds to the advice for the closest node what the pod's bound volumes have to do with it.
func withVolumeHelp(cache *clusterCache, node string, volumes []boundVolume, nodeHelp []string) []string {
	absent := absentFrom(node, volumes)
	if i := slices.IndexFunc(absent, func(b boundVolume) bool { return len(b.nodes) == 0 }); i >= 0 {
		return []string{absent[i].nowhereHelp()} // nothing on this node would help
	}
	var help []string
	for _, b := range absent {
		help = append(help, b.apartHelp(node))
	}
	pinning := slices.IndexFunc(volumes, func(b boundVolume) bool { return len(b.nodes) == 1 })
	if len(absent) == 0 && pinning >= 0 && len(cache.order) > 1 {
		help = append(help, fmt.Sprintf("The data of the PVC %s is on %s, so the pod can run only there.", volumes[pinning].claim.Name, node))
	}
	return append(help, nodeHelp...)
}

// nowhereHelp is the advice for a volume that no node of the cluster can use.
func (b *boundVolume) nowhereHelp() string {
	if localvolume.MoveOf(b.pv).Active {
		return fmt.Sprintf("The volume of the PVC %s is being moved: wait for holt volume move to finish, or run it again if it was interrupted.",
			b.claim.Name)
	}
	next := "kubectl describe pv " + b.pv.Name + " shows which nodes it needs."
	if volumeutil.IsBuiltIn(b.pv) {
		next = b.command("list") + " shows where the data is."
	}
	return fmt.Sprintf("No node in the cluster has the volume of the PVC %s: bring its node back, and keep the PVC, "+
		"because deleting it can delete the data. %s", b.claim.Name, next)
}

// apartHelp is the advice for a volume that is not on the node, which has others of the pod's volumes.
func (b *boundVolume) apartHelp(node string) string {
	problem := fmt.Sprintf("The pod's volumes are on different nodes: the PVC %s is on %s, not on %s.", b.claim.Name, b.nodes[0], node)
	if !volumeutil.IsBuiltIn(b.pv) {
		return problem + " Copy its data to a volume that " + node + " can reach, or use the volumes in separate pods."
	}
	move := "move " + b.claim.Name + " --to " + node
	if volumeutil.IsDiskImage(b.pv) {
		move += " --from " + b.nodes[0]
	}
	return problem + " Move it with " + b.command(move) + "."
}

// claimHelp returns advice for a reason of the filter VolumeBinding.
func claimHelp(s *volumes, reason string) []string {
	if why, image := strings.CutPrefix(reason, cannotPrefix); image {
		return []string{"The node cannot " + why + ". Run holt volume list to see what is using its space, " +
			"and holt check on the machine to see what is missing."}
	}
	switch {
	case strings.HasSuffix(reason, reasonAwaitsNodes):
		return []string{"Join the cluster's other machines, so that the restored volumes are spread over them. " +
			"To restore them to the present nodes instead, run: kubectl annotate pvc --all -A " + volumebackup.WaitForNodesAnnotation + "-"}
	case s.stop != "":
		return []string{"The pod cannot use one of its PVCs on any node (" + reason + "): run holt why on that PVC, or create it if it is missing."}
	case reason == reasonNoSpace:
		return []string{"The CSI driver reports no capacity for the PVC on this node: request less, or add storage. " +
			"If kubectl get csistoragecapacities -A lists nothing for the class, start its provisioner with --enable-capacity."}
	case reason == reasonNoVolume:
		return []string{"One of the pod's PVCs has no volume yet, and cannot get one on this node: create a matching PersistentVolume there, " +
			"or check the provisioner and the allowedTopologies of its StorageClass."}
	}
	return nil // a bound volume is elsewhere, which withVolumeHelp explains
}
