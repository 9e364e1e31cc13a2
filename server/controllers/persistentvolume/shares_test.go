package persistentvolume_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// sharedFixture is an imageFixture with a second namespace, shop.
func sharedFixture(t *testing.T, nodes ...string) *fixture {
	f := imageFixture(t, nodes...)
	f.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}})
	return f
}

func inShop(c *claim) { c.Namespace = "shop" }

func (f *fixture) wantEventWith(part string) {
	f.Helper()
	if !slices.ContainsFunc(f.events(), func(e string) bool { return strings.Contains(e, part) }) {
		f.Errorf("no Event has %q: %q", part, f.events())
	}
}

// wantRecordsAfterRetry lets the waiting claims try again, because their Events show amounts that other claims change.
func (f *fixture) wantRecordsAfterRetry(want int) {
	f.Helper()
	f.Settle(nil, f.loop)
	f.Now = f.Now.Add(time.Minute)
	f.wantRecords(want)
}

func TestALoneNamespaceFillsANode(t *testing.T) {
	f := imageFixture(t, "a")
	f.provisioned("c", "10Gi", "sized", "a")
	f.wantRecords(1)
}

func TestANamespaceLeavesSpaceForAnother(t *testing.T) {
	f := sharedFixture(t, "a")
	for i := range 10 {
		f.Create(newClaim(fmt.Sprint("c", i), "1Gi", ofClass("sized"), selected("a")))
	}
	f.wantRecordsAfterRetry(9)
	const share = "its share of the node's space for volumes (it uses 9Gi of 9Gi, and needs 1Gi more"
	f.wantEventWith(share)
	if e := persistentvolume.Obstacle(f.Store.View(), ct.Get[*claim](f.Cluster, "c9"), f.Now); !strings.Contains(e.Message, share) {
		t.Errorf("holt why gets %q", e.Message)
	}
	f.Create(newClaim("small", "100Mi", ofClass("sized"), selected("a"), inShop))
	f.wantRecordsAfterRetry(10)

	restoringAsTenant := func(c *claim) { c.Annotations[transfer.IncompleteAnnotation] = transfer.WithinShares }
	f.Create(newClaim("tenant", "500Mi", ofClass("sized"), selected("a"), restoringAsTenant))
	f.wantRecordsAfterRetry(10)

	importing := func(c *claim) { c.Annotations[transfer.IncompleteAnnotation] = "true" }
	f.Create(newClaim("restored", "500Mi", ofClass("sized"), selected("a"), importing))
	f.wantRecordsAfterRetry(11)
}

func TestAVolumeGrowsOnlyWithinTheShare(t *testing.T) {
	f := sharedFixture(t, "a")
	id := f.provisioned("c", "1Gi", "sized", "a")
	f.edit(id, format)
	ct.Edit(f.Cluster, "c", func(c *claim) { c.Spec.Resources.Requests = sizeOf("10Gi") })
	f.settle()
	f.wantEventWith("VolumeResizeFailed: the volume cannot grow to 10Gi on node a: namespace default would exceed its share")
	if got := ct.Get[*record](f.Cluster, id).Spec.Request; got != gib {
		t.Fatalf("the request is %d", got)
	}
	f.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default", Annotations: map[string]string{limits.Prefix + "volume-share": "10Gi"}}})
	f.Now = f.Now.Add(time.Minute)
	f.settle()
	if got := ct.Get[*record](f.Cluster, id).Spec.Request; got != 10*gib {
		t.Errorf("with a larger share the request is %d", got)
	}
}

func TestAShareBindsANewSecondCopyButNotAReplacement(t *testing.T) {
	f := sharedFixture(t, "a", "b")
	f.provisioned("full", "9Gi", "sized", "b")
	f.provisioned("c", "1Gi", "replicated", "a")
	f.wantRecords(1)
	f.wantEventWith("within the namespace's share of a second node")

	degraded := &copies.Spec{Request: gib, Mirror: &copies.Mirror{Primary: "a"}, Copies: []copies.Copy{{Node: "a", State: copies.Current}}}
	if got := volumeutil.NewRoom(f.Store.View()).Standby(degraded, ct.Get[*claim](f.Cluster, "c")); got != "b" {
		t.Errorf("a lost copy is replaced on %q", got)
	}
}

func TestANamespaceLeavesPortsForAnother(t *testing.T) {
	f := sharedFixture(t, "a", "b")
	label := map[string]string{volumedata.LabelAnnotation: volumedata.Label{Namespace: "default"}.Encode()}
	for i := range int32(2699) {
		f.Put(&record{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("retained-", i), Annotations: label},
			Spec: copies.Spec{Request: gib, Mirror: &copies.Mirror{Port: ports.FirstMirror + i}}})
	}
	for _, name := range []string{"x", "y"} {
		f.Create(newClaim(name, "16Mi", ofClass("replicated"), selected("a")))
	}
	f.wantRecordsAfterRetry(2700)
	f.wantEventWith("its share of the ports of replicated volumes (it uses 2700 of 2700")
	f.Create(newClaim("z", "16Mi", ofClass("replicated"), selected("a"), inShop))
	f.wantRecordsAfterRetry(2701)
}
