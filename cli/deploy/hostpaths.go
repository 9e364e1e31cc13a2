package deploy

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// warnOfUnknownNodes points out the Compose services that are pinned to a node that does not exist, which is usually a typo. It says
// nothing to a user who may not list the Nodes.
func (r *run) warnOfUnknownNodes(ctx context.Context) error {
	for _, u := range r.objects() {
		if !isWorkload(u) || !isComposeService(u) {
			continue
		}
		name := compose.PinnedNode(typed[corev1.PodSpec](podSpec(u)))
		if name == "" {
			continue
		}
		nodes, err := r.cluster.List(ctx, nodeKind, corev1.LabelHostname+"="+name, "")
		if err == nil && len(nodes) == 0 {
			r.say("Warning: %s is pinned to the node %s, which does not exist. Compare that name with kubectl get nodes.", apply.Name(u), name)
		}
	}
	return nil
}

// warnOfLeftHostPaths points out the directories of nodes whose data a Compose service would no longer see.
func (r *run) warnOfLeftHostPaths() {
	for _, u := range r.objects() {
		live := r.live[keyOf(u)]
		if live == nil || !isComposeService(live) {
			continue
		}
		before := typed[corev1.PodSpec](podSpec(live))
		after := typed[corev1.PodSpec](podSpec(u))
		oldNode := compose.PinnedNode(before)
		newNode := compose.PinnedNode(after)
		for _, dir := range hostPaths(before) {
			switch {
			case !slices.Contains(hostPaths(after), dir):
				r.say("Warning: %s will no longer mount %s of its node. The data stays there, but the program will not see it.", apply.Name(u), dir)
			case oldNode != "" && newNode != "" && newNode != oldNode:
				r.say("Warning: %s will move to %s, but its data in %s stays on %s. Copy it first if the program needs it.", apply.Name(u), newNode, dir, oldNode)
			}
		}
	}
}

func hostPaths(spec *corev1.PodSpec) (dirs []string) {
	for _, v := range spec.Volumes {
		if v.HostPath != nil && !slices.Contains(dirs, v.HostPath.Path) {
			dirs = append(dirs, v.HostPath.Path)
		}
	}
	return dirs
}
