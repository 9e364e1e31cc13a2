package csi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume/csi/csitest"
	"github.com/holt-project/holt/internal/testkit"
)

const nodeID = "csi.volume.kubernetes.io/nodeid"

func (n *node) csiNode() *storagev1.CSINode {
	return csitest.Read[storagev1.CSINode](n.api, csitest.NodeName)
}

func TestADriverIsAnnouncedAndWithdrawn(t *testing.T) {
	n := newNode(t)
	want := []storagev1.CSINodeDriver{{Name: csitest.Name, NodeID: "id-1", TopologyKeys: []string{"test.holt.dev/rack"},
		Allocatable: &storagev1.VolumeNodeResources{Count: new(int32(8))}}}
	if diff := cmp.Diff(want, n.csiNode().Spec.Drivers); diff != "" || n.csiNode().OwnerReferences[0].UID != "node-uid" {
		t.Errorf("%+v: %s", n.csiNode(), diff)
	}
	if o := n.object(); o.Annotations[nodeID] != `{"test.holt.dev":"id-1"}` || o.Labels["test.holt.dev/rack"] != "r1" {
		t.Errorf("the Node: %+v", o.ObjectMeta)
	}
	n.Deregister(t.Context(), n.driver.Plugin)
	n.await("the withdrawal", func() bool { return n.object().Annotations[nodeID] == "" })
	if len(n.csiNode().Spec.Drivers) > 0 || n.object().Labels["test.holt.dev/rack"] != "r1" {
		t.Errorf("%+v, %v", n.csiNode().Spec, n.object().Labels)
	}
	n.api.SetDown(true)
	n.register()
	n.api.SetDown(false)
	n.await("the late announcement", func() bool { return len(n.csiNode().Spec.Drivers) == 1 })
}

func TestDriversThatAreRefused(t *testing.T) {
	n := newNode(t)
	old := n.driver.Plugin
	escaping := n.driver.Plugin
	old.Versions = []string{"0.3.0", "10.0"}
	escaping.Name = "../x"
	n.fails(n.Register(t.Context(), old), "the agent needs 1.x")
	n.fails(n.Register(t.Context(), escaping), `invalid CSI driver name "../x"`)
	o := n.object()
	o.Labels["test.holt.dev/rack"] = "r2"
	n.api.Put(o)
	n.fails(n.Register(t.Context(), n.driver.Plugin), "topology value collision")
	n.driver.Stop()
	n.fails(n.Register(t.Context(), n.driver.Plugin), "NodeGetInfo")
}

func TestANodeWithoutDrivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{T: t, api: csitest.NewAPI(), paths: nodepaths.Paths{Kubelet: t.TempDir()}}
		n.start()
		time.Sleep(time.Hour)
		testkit.Must(t, n.Unpublish(t.Context(), "p"))
		if requests, _ := n.api.Seen(); requests > 0 {
			t.Errorf("%d requests", requests)
		}

		o := n.object()
		o.Annotations = map[string]string{nodeID: `{"gone":"id"}`}
		n.stop()
		n.api.Put(o)
		n.api.Put(&storagev1.CSINode{ObjectMeta: o.ObjectMeta, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{Name: "gone"}}}})
		n.start()
		defer n.stop()
		for _, want := range []int{1, 0} { // the driver of the previous agent has some time to register
			time.Sleep(25 * time.Second)
			if len(n.csiNode().Spec.Drivers) != want {
				t.Errorf("drivers %+v, want %d", n.csiNode().Spec.Drivers, want)
			}
		}
	})
}
