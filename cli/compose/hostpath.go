package compose

import (
	"path"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// hostPath is a directory of a node that the user lets services mount.
type hostPath struct {
	node   string // empty if each service must name its node
	isUsed bool
}

func (t *translation) readHostPaths() {
	t.hostPaths = map[string]*hostPath{}
	for _, text := range t.options.HostPaths {
		node, dir, hasNode := strings.Cut(text, ":")
		if !hasNode || path.IsAbs(text) {
			node = ""
			dir = text
		}
		if !path.IsAbs(dir) || len(validation.IsValidLabelValue(node)) > 0 {
			t.rejectAt(position{file: t.main}, "--host-path %.200q is not valid: use an absolute path such as /mnt/media or agent-1:/mnt/media", text)
			continue
		}
		t.hostPaths[path.Clean(dir)] = &hostPath{node: node}
	}
}

func (t *translation) checkHostPathsAreUsed() {
	for dir, p := range t.hostPaths {
		if !p.isUsed {
			t.noteAboutAt(position{file: t.main}, harmless, dir, "no service mounts the --host-path %s")
		}
	}
}

// nodePath returns the source of a bind mount as a node spells it.
func nodePath(v types.ServiceVolumeConfig) string { return path.Clean(filepath.ToSlash(v.Source)) }

// bindHostPath mounts a directory of the service's node. The user must have named exactly that directory, because a pod could
// put a link to anywhere below it.
func (s *service) bindHostPath(at key, v types.ServiceVolumeConfig) {
	dir := nodePath(v)
	allowed := s.t.hostPaths[dir]
	allowed.isUsed = true
	node := s.w.node
	switch {
	case allowed.node == "" && node == "" && s.Deploy.Mode != "global":
		at.reject("%s is on one node, but the service may run on any: pass --host-path NODE:%[1]s, "+
			"or add node.hostname == NODE to deploy.placement.constraints", dir)
	case allowed.node != "" && node != "" && node != allowed.node:
		at.reject("%s is on the node %s, but the service must run on %s: use the same node for both", dir, allowed.node, node)
	case allowed.node != "" && node == "":
		s.requireNode(corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{allowed.node}})
	}
	s.writesHostPath = s.writesHostPath || !v.ReadOnly
	source := &corev1.HostPathVolumeSource{Path: dir, Type: new(corev1.HostPathDirectory)}
	s.mount(at, corev1.VolumeSource{HostPath: source}, corev1.VolumeMount{MountPath: v.Target, ReadOnly: v.ReadOnly})
}
