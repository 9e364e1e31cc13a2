package deploy

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// checkData fails if a Compose service would move away from a directory of its node. It warns if the files no longer mount such a
// directory or a PVC.
func (p *planner) checkData() error {
	var stillMounted []key
	for _, s := range p.steps() {
		stillMounted = append(stillMounted, mountedClaims(s.object)...)
		if s.live == nil {
			continue
		}
		p.noteClaimsBesides(s.live, mountedClaims(s.object))
		if err := p.checkHostPaths(s); err != nil {
			return err
		}
	}
	for _, old := range p.toPrune() {
		if !is(old, apply.Job, apply.ReplicaSet, apply.ControllerRevision) {
			p.noteClaimsBesides(old, stillMounted)
		}
	}
	return nil
}

func (p *plan) noteClaimsBesides(live object, stillMounted []key) {
	for _, claim := range mountedClaims(live) {
		if !slices.Contains(stillMounted, claim) {
			p.note("Warning: %s will no longer mount the PVC %s. The data stays there, but the program will not see it.", apply.Name(live), claim.name)
		}
	}
}

func (p *planner) checkHostPaths(s *step) error {
	if !isComposeService(s.live) {
		return nil
	}
	oldNode := pinnedNode(s.live)
	newNode := pinnedNode(s.object)
	for _, dir := range hostDirectories(s.live) {
		switch {
		case !slices.Contains(hostDirectories(s.object), dir):
			p.note("Warning: %s will no longer mount %s of its node. The data stays there, but the program will not see it.", apply.Name(s.live), dir)
		case oldNode != "" && newNode != oldNode:
			return fmt.Errorf("%s would leave its data in %s behind on %s: keep that node, or copy the data to the new one and run %s first",
				apply.Name(s.live), dir, oldNode, p.project.command("delete", s.live))
		}
	}
	return nil
}

func pinnedNode(u object) string { return compose.PinnedNode(typedPodSpec(u)) }

func hostDirectories(u object) (dirs []string) {
	for _, v := range typedPodSpec(u).Volumes {
		isDirectory := v.HostPath != nil && ptr.Equal(v.HostPath.Type, new(corev1.HostPathDirectory))
		if isDirectory && !slices.Contains(dirs, v.HostPath.Path) {
			dirs = append(dirs, v.HostPath.Path)
		}
	}
	return dirs
}
