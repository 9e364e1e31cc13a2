package summary_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

func TestAVolumeIsFullWhenItsFileSystemIs(t *testing.T) {
	c := consoletest.New(t)
	claim := c.Object("persistentvolumeclaims", "default/data", `metadata: {annotations: {volume.kubernetes.io/selected-node: n1}},
		status: {capacity: {storage: 100}}`).(*corev1.PersistentVolumeClaim)
	examiner := &diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
	// A directory on a large disk has more room than its claim asks for.
	for available, limit := range map[uint64]float64{0: 89, 5000: 100} {
		fs := nodestats.FS{UsedBytes: new(uint64(89)), AvailableBytes: &available}
		usage := summary.Usage{"n1": {Claims: map[nodestats.ClaimRef]nodestats.FS{{Namespace: "default", Name: "data"}: fs}}}
		volume := summary.VolumeOf(examiner, claim, usage, func(string, fsm.Key) bool { return true })
		consoletest.Equal(t, "size", volume.Size, summary.Amount{Used: 89, Limit: limit})
	}
}

func TestALostNodePromisesNoMoveForAStrandedPod(t *testing.T) {
	c := consoletest.New(t)
	node := c.Object("nodes", "/lost", `metadata: {labels: {disk: fast}}, status: {conditions: [{type: Ready, status: Unknown}]},
		spec: {taints: [{key: node.kubernetes.io/unreachable, effect: NoExecute, timeAdded: "2020-01-01T00:00:00Z"}]}`).(*corev1.Node)
	c.Put(node)
	const replica = `metadata: {ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: a, controller: true}]},
		spec: {nodeName: lost, tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: 60}], `
	c.Put(c.Object("pods", "default/db", replica+"nodeSelector: {disk: fast}}"))
	m := summary.MachineOf(c.Store.View(), node, nil, 10, time.Now())
	consoletest.Equal(t, "machine", []any{m.Level, m.Stranded, m.EvictAt.IsZero()}, []any{holtapi.LevelDown, 1, true})

	c.Put(c.Object("pods", "default/web", replica+"}"))
	m = summary.MachineOf(c.Store.View(), node, nil, 10, time.Now())
	consoletest.Equal(t, "with a movable pod", []any{m.Stranded, m.EvictAt}, []any{1, "2020-01-01T00:01:00Z"})
}
