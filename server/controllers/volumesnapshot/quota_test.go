package volumesnapshot

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/resourcequota"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// takeThree asks for three volume snapshots at once on a node with plenty of room. It checks that two are taken, and that the
// third has the error.
func (f *fixture) takeThree(wantError string) {
	f.t.Helper()
	ct.Edit(f.Cluster, "a", func(n *corev1.Node) { n.Annotations[copies.OfferAnnotation] = `{"bytes":1000000000}` })
	names := []string{"one", "two", "three"}
	for _, name := range names {
		f.write(controllers.Create, volumeutil.Snapshots, name, ofData)
	}
	for range 2 {
		f.Settle(nil, f.loop)
		f.Now = f.Time().Add(spaceRetryDelay)
	}
	messages := ""
	for _, name := range names {
		messages += messageOf(f.snapshot(name).Status.Error)
	}
	if got := volumeutil.SnapshotBytes(f.Store.View(), "default"); got != 2*size || !strings.Contains(messages, wantError) {
		f.t.Fatalf("the snapshots reserve %d MiB, and their errors are %q", got>>20, messages)
	}
}

func TestSnapshotsCountAgainstTheStorageQuota(t *testing.T) {
	f := newFixture(t)
	f.Create(&corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "q"},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceRequestsStorage: resource.MustParse("200Mi")}}})
	status := f.Loop(resourcequota.New([]string{volumeutil.Claims}))
	f.Settle(nil, status)
	f.takeThree("needs 64Mi, but ResourceQuota q has only 8Mi of requests.storage left")
	f.Settle(nil, status)
	used := ct.Get[*corev1.ResourceQuota](f.Cluster, "q").Status.Used[corev1.ResourceRequestsStorage]
	if used.Value() != 3*size {
		t.Errorf("the quota shows %s", &used)
	}
}

func TestSnapshotsCountAgainstTheShareOfTheirNode(t *testing.T) {
	f := newFixture(t)
	f.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default", Annotations: map[string]string{limits.Prefix + "volume-share": "200Mi"}}})
	f.takeThree("its share of the node's space for volumes (it uses 192Mi of 200Mi")
}

func TestTheNumberOfSnapshotsHasALimit(t *testing.T) {
	f := newFixture(t)
	f.take("one", ofData)
	if got := f.Store.View().Sum("default", "volume-snapshots"); got != 1 {
		t.Errorf("the limit counts %d", got)
	}
}
