package persistentvolume_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func (f *fixture) report(node string, report volumedata.Report) {
	ct.Edit(f.Cluster, node, func(n *corev1.Node) { n.Annotations[volumedata.ReportAnnotation] = report.Encode() })
}

// dataOf returns a report whose label names another claim, which the adopt command must not use.
func dataOf(volume string) volumedata.Report {
	label := volumedata.Label{Namespace: "other", Claim: "other"}
	return volumedata.Report{Data: []volumedata.Data{{Volume: volume, Kind: transfer.Directory, Label: label}}}
}

// withPendingClaim runs a test for each built-in class, with the claim c that has selected node a and has not been planned yet.
func withPendingClaim(t *testing.T, test func(f *fixture, class, id string)) {
	for _, class := range []string{"local", "sized", "replicated"} {
		t.Run(class, func(t *testing.T) {
			f := imageFixture(t, "a", "b", "c")
			f.Create(localClass("local"), newClaim("c", "1Gi", ofClass(class), selected("a")))
			test(f, class, volumeutil.VolumeName(ct.Get[*claim](f.Cluster, "c")))
		})
	}
}

func (f *fixture) wantHeld(text string) {
	f.Helper()
	f.expect("c=Pending:")
	f.wantRecords(0)
	explains := func(e *corev1.Event) bool {
		return e.Type == corev1.EventTypeWarning && e.Reason == "ProvisioningBlocked" && strings.Contains(e.Message, text)
	}
	if !slices.ContainsFunc(ct.List[*corev1.Event](f.Cluster), explains) {
		f.Errorf("no Event has %q: %q", text, f.events())
	}
}

func (f *fixture) wantBound(id string) {
	f.Helper()
	f.expect("c=Bound:" + id + " " + id + "=Bound:c")
}

func TestAClaimWithDataOnANodeGetsNoEmptyVolume(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		f.report("b", dataOf(id))
		f.wantHeld("holt volume adopt " + id + " c -n default --node b")
		f.report("b", dataOf(id+"-other"))
		f.wantBound(id)
	})
}

func TestARestoredClaimWaitsForMoreNodes(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		ct.Edit(f.Cluster, "c", func(c *claim) { c.Annotations[volumebackup.WaitForNodesAnnotation] = "5" })
		f.wantHeld("until more nodes have joined")
		ct.Edit(f.Cluster, "c", func(c *claim) { delete(c.Annotations, volumebackup.WaitForNodesAnnotation) })
		f.wantBound(id)
	})
}

func TestAClaimThatHadAdoptedDataGetsNoEmptyVolume(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		adopted := dataOf("pvc-older")
		adopted.Data[0].Label = volumedata.Label{Namespace: "default", Claim: "c"}
		f.report("b", adopted)
		ct.Edit(f.Cluster, "c", func(c *claim) { c.Annotations[volumedata.DataOnNodeAnnotation] = "b" })
		f.wantHeld("holt volume adopt pvc-older c -n default")
		ct.Edit(f.Cluster, "c", func(c *claim) { delete(c.Annotations, volumedata.DataOnNodeAnnotation) })
		f.wantBound(id)
	})
}

func TestAnotherClaimsReservationSkipsAHeldClaim(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		f.report("b", dataOf(id))
		f.provisioned("other", "1Gi", "sized", "a")
		f.wantRecords(1)
	})
}

func TestAClaimWaitsForTheNodeThatHadItsData(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		const waiver = "kubectl annotate pvc/c -n default volumes.holt.dev/data-on-node-"
		ct.Edit(f.Cluster, "c", func(c *claim) { c.Annotations[volumedata.DataOnNodeAnnotation] = "late" })
		f.wantHeld(waiver)
		f.Create(nodeAt(f, "late", "/data"))
		f.wantHeld(waiver)
		for _, incomplete := range []volumedata.Report{{Restored: f.Now.Add(-time.Hour)}, {Problem: "I/O error"}, {Omitted: 1}} {
			f.report("late", incomplete)
			f.wantHeld(waiver)
		}
		f.report("late", volumedata.Report{})
		f.wantBound(id)
	})
}

func TestRemovingTheAnnotationEndsTheWait(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		ct.Edit(f.Cluster, "c", func(c *claim) { c.Annotations[volumedata.DataOnNodeAnnotation] = "gone" })
		f.wantHeld("node gone had data")
		ct.Edit(f.Cluster, "c", func(c *claim) { delete(c.Annotations, volumedata.DataOnNodeAnnotation) })
		f.wantBound(id)
	})
}

func TestNewVolumesWaitForReportsAfterARestore(t *testing.T) {
	for name, release := range map[string]func(*fixture){
		"report":      func(f *fixture) { f.report("c", volumedata.Report{}) },
		"timeout":     func(f *fixture) { f.Now = f.Now.Add(2 * time.Minute) },
		"wrong clock": func(f *fixture) { f.report("c", volumedata.Report{Restored: f.Now.Add(time.Hour)}) },
		"not ready": func(f *fixture) {
			ct.EditStatus(f.Cluster, "c", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown })
			f.Now = f.Now.Add(10 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPendingClaim(t, func(f *fixture, _, id string) {
				f.report("c", volumedata.Report{Restored: f.Now})
				f.wantHeld("after the restore")
				release(f)
				f.wantBound(id)
			})
		})
	}
}

func TestAnUnchangedReportPlansNoClaim(t *testing.T) {
	withPendingClaim(t, func(f *fixture, _, id string) {
		f.report("b", dataOf(id))
		view := f.Store.View()
		node, _ := view.Get(fsm.Key{Resource: "nodes", Name: "b"})
		if keys := f.loop.Watches["nodes"](view, node); len(keys) > 0 {
			f.Errorf("an update of the node plans %v", keys)
		}
	})
}

// adoptedRecords returns the records that holt volume adopt may create for data on node b. A local volume has none.
func adoptedRecords(class string) []*record {
	withCopies := func(mirror *copies.Mirror, more ...copies.Copy) *record {
		all := append([]copies.Copy{{Node: "b", ID: 3, State: copies.Current, Size: gib}}, more...)
		return &record{Spec: copies.Spec{Request: gib, Capacity: gib, FSType: "ext4", Copies: all, Mirror: mirror}}
	}
	switch class {
	case "sized":
		return []*record{withCopies(nil)}
	case "replicated":
		return []*record{
			withCopies(&copies.Mirror{Primary: "b", Port: 17000, Restored: true}, copies.Copy{Node: "c", ID: 4, State: copies.Current, Size: gib}),
			withCopies(&copies.Mirror{Primary: "b", Port: 17000, LossAccepted: true}, copies.Copy{Node: "c", ID: 4, State: copies.Stale}),
		}
	}
	return []*record{nil}
}

func TestAnAdoptedVolumeBindsDespiteTheHold(t *testing.T) {
	for _, class := range []string{"local", "sized", "replicated"} {
		for _, adopted := range adoptedRecords(class) {
			f := imageFixture(t, "a", "b", "c")
			f.Create(localClass("local"), newClaim("c", "1Gi", ofClass(class), selected("a")))
			id := volumeutil.VolumeName(ct.Get[*claim](f.Cluster, "c"))
			f.report("b", dataOf(id))
			f.report("a", volumedata.Report{Restored: f.Now})
			f.wantHeld("holt volume adopt")

			pv := newVolume(id, "1Gi", classed(class))
			pv.Spec.HostPath = nil
			pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "c"}
			if adopted == nil {
				pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "b"}
				pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/data/" + id}
				pv.Spec.NodeAffinity = localvolume.Affinity("b")
				f.Create(pv)
				f.wantBound(id)
				continue
			}
			adopted.Name = id
			f.Create(adopted)
			before := ct.Get[*record](f.Cluster, id).Spec
			f.expect("c=Pending:")
			pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: id, FSType: "ext4"}
			f.Create(pv)
			f.wantBound(id)
			after := ct.Get[*record](f.Cluster, id)
			if f.deleted(id) || !reflect.DeepEqual(after.Spec, before) || volumedata.LabelOfRecord(after).Claim != "c" {
				t.Errorf("%s: the record has become %+v", class, after)
			}
		}
	}
}
