package volume

import (
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

func TestTheListShowsThatAVolumesPodsAreStopped(t *testing.T) {
	stops := overflow.Stops{"v": {Time: time.Unix(0, 0), Used: overflow.Amount{Bytes: 235 << 20}}}
	node := &corev1.Node{}
	node.Name = "a"
	node.Annotations = map[string]string{overflow.StopsAnnotation: stops.Encode()}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	nodes := map[string]*corev1.Node{"a": node}
	disks := survey{Disks: volumedata.NewDisks(maps.Values(nodes)), nodes: nodes}

	pv := &corev1.PersistentVolume{}
	pv.Name = "v"
	pv.Annotations = map[string]string{"pv.kubernetes.io/provisioned-by": "holt.dev/local", "holt.dev/node": "a"}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/volumes/v"}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "data"}
	pv.Status.Phase = corev1.VolumeBound
	volume := stored{name: "v", pv: pv}
	claim := &corev1.PersistentVolumeClaim{}
	claims := claimIndex{nodestats.ClaimRef{Namespace: "shop", Name: "data"}: claim}

	row := volume.row(disks, claims)
	const resume = "kubectl annotate --overwrite pvc/data -n shop volumes.holt.dev/resume=1970-01-01T00:00:00Z"
	if row.Health != copies.Unavailable || !strings.Contains(row.Note, "was filling the disk of node a") || row.Command != resume {
		t.Errorf("a stopped volume has the row %+v", row)
	}

	claim.Annotations = map[string]string{overflow.ResumeAnnotation: "1970-01-01T00:00:00Z"}
	row = volume.row(disks, claims)
	if row.Health == copies.Unavailable || row.Command != "" {
		t.Errorf("a resumed volume has the row %+v", row)
	}
}
