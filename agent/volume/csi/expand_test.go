package csi_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/csi/csitest"
	"github.com/holt-project/holt/internal/testkit"
)

func storage(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
}

// claimed publishes a volume whose claim has 1Gi.
func (n *node) claimed(mode corev1.PersistentVolumeAccessMode) *csi.Volume {
	pv := n.attached("a")
	pv.Spec.ClaimRef = &corev1.ObjectReference{Name: "c"}
	pv.Spec.CSI.NodeExpandSecretRef = n.secret("expand")
	n.api.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "c"},
		Spec:   corev1.PersistentVolumeClaimSpec{VolumeName: pv.Name, AccessModes: []corev1.PersistentVolumeAccessMode{mode}},
		Status: corev1.PersistentVolumeClaimStatus{Capacity: storage("1Gi")}})
	v := n.use("p", pv)
	n.publish(v)
	return v
}

func (n *node) claim() *corev1.PersistentVolumeClaim {
	return csitest.Read[corev1.PersistentVolumeClaim](n.api, "c")
}

// resize does the resizer's part of an expansion to 2Gi.
func (n *node) resize() *corev1.PersistentVolumeClaim {
	c := n.claim()
	c.Spec.Resources.Requests = storage("2Gi")
	c.Status.AllocatedResources = storage("2Gi")
	c.Status.AllocatedResourceStatuses = map[corev1.ResourceName]corev1.ClaimResourceStatus{"storage": "NodeResizePending"}
	c.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{Type: "FileSystemResizePending"}, {Type: "ModifyingVolume"}}
	n.api.Put(c)
	return c
}

func (n *node) wantClaim(capacity string, state corev1.ClaimResourceStatus, conditions ...corev1.PersistentVolumeClaimConditionType) {
	n.Helper()
	s := n.claim().Status
	same := func(c corev1.PersistentVolumeClaimCondition, t corev1.PersistentVolumeClaimConditionType) bool {
		return c.Type == t
	}
	if s.Capacity.Storage().String() != capacity || s.AllocatedResourceStatuses["storage"] != state || !slices.EqualFunc(s.Conditions, conditions, same) {
		n.Errorf("the claim's status: %+v", s)
	}
}

func TestAnExpansionIsRepeatedUntilItWorks(t *testing.T) {
	n := newNode(t)
	v := n.claimed(corev1.ReadWriteOnce)
	n.resize()
	n.failing("Expand", grpc.Internal)
	for range 2 {
		n.fails(n.Refresh(t.Context(), v), "out of order")
		n.wantClaim("1Gi", "NodeResizeInProgress", "FileSystemResizePending", "ModifyingVolume", "NodeResizeError")
	}
	n.driver.SetFault(nil)
	for range 2 {
		testkit.Must(t, n.Refresh(t.Context(), v))
	}
	n.wantClaim("2Gi", "", "ModifyingVolume")
	calls := n.driver.Calls()
	if c := n.lastCall(); len(calls) != 5 || c.Size != 2<<30 || c.Target != calls[1].Target || c.Staging != calls[1].Staging || c.Secrets["key"] != "expand" {
		t.Errorf("calls: %+v", calls)
	}
	if _, events := n.api.Seen(); !slices.Contains(events, "PersistentVolumeClaim FileSystemResizeSuccessful") || !slices.Contains(events, "Pod VolumeResizeFailed") {
		t.Errorf("Events: %q", events)
	}
}

func TestAnInfeasibleExpansionIsNotRepeated(t *testing.T) {
	n := newNode(t)
	v := n.claimed(corev1.ReadWriteOnce)
	n.resize()
	n.failing("Expand", grpc.OutOfRange)
	n.publish(v) // the pod starts all the same
	n.wantClaim("1Gi", "NodeResizeInfeasible", "FileSystemResizePending", "ModifyingVolume", "NodeResizeError")
	testkit.Must(t, n.Refresh(t.Context(), v))
}

func TestAnOlderResizerTellsTheSizeInTheVolume(t *testing.T) {
	n := newNode(t)
	v := n.claimed(corev1.ReadWriteOnce)
	c := n.resize()
	pv := v.Persistent.DeepCopy()
	c.Status.AllocatedResources = nil
	c.Status.AllocatedResourceStatuses = nil
	pv.Spec.Capacity = storage("3Gi")
	n.api.Put(c)
	n.api.Put(pv)
	testkit.Must(t, n.Refresh(t.Context(), v))
	n.wantClaim("3Gi", "", "ModifyingVolume")
}

func TestEachNodeExpandsASharedVolumeOnce(t *testing.T) {
	for mode, want := range map[corev1.PersistentVolumeAccessMode]int{corev1.ReadWriteMany: 3, corev1.ReadWriteOnce: 2} {
		t.Run(string(mode), func(t *testing.T) {
			n := newNode(t)
			v := n.claimed(mode)
			c := n.claim()
			c.Status.Capacity = storage("2Gi") // another node has finished
			n.api.Put(c)
			for range 2 {
				testkit.Must(t, n.Refresh(t.Context(), v))
			}
			if calls := n.driver.Calls(); len(calls) != want {
				t.Errorf("calls: %+v", calls)
			}
		})
	}
}
