package volumes

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func TestAClaimIsNotBackedUpUntilItIsRestored(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	first := w.mustBackUp("a")
	second := w.mustBackUp("a")
	w.addClaim("copy", "n1", requestFor(first).Annotations())
	w.addPod("db", "a", "copy")
	w.duringJob = func(_ context.Context, repository volumebackup.Repository) error {
		if code, _ := w.call("system:node:n1", "POST", repository.URL+"/data/"+hash("x"), "x"); code != http.StatusForbidden {
			t.Errorf("an upload during a restore gets the status %d", code)
		}
		return errors.New("the disk is full")
	}
	w.pass()
	w.expectState("copy", volumebackup.Restoring, "the disk is full")
	w.duringJob = nil
	w.mustBackUp("a")
	_, err := w.tryBackup("copy")
	expectError(t, err, "is still being restored")
	if got := w.groups(); got != "a a a" {
		t.Errorf("got the backups %q", got)
	}

	// Another request neither shows the failure of the first, nor waits for its retry.
	w.annotate("copy", requestFor(second).Annotations())
	w.publish(t.Context())
	if status := w.status("copy"); status.Problem != "" || status.TotalBytes != 100 {
		t.Errorf("got the status %+v", status)
	}
	w.pass()
	w.pass()
	if annotations := w.claim("copy").Annotations; annotations[transfer.IncompleteAnnotation] != "" || w.restores.Load() != 2 {
		t.Errorf("after %d restores, the claim has %v", w.restores.Load(), annotations)
	}
	if from := volumebackup.LastRestore(w.claim("copy")).Restore; from != requestFor(second) {
		t.Errorf("the claim was restored from %+v, want %+v", from, requestFor(second))
	}
	w.expectState("copy", volumebackup.Protected, "")
	if copied, _ := w.contents().LastGood("copy"); !copied.Volume.Restored || first.Volumes[0].Restored {
		t.Errorf("the catalog has %+v for the restored claim, and %+v for its source", copied.Volume, first.Volumes[0])
	}
}

func TestDeletingTheClaimCancelsItsRestore(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.addClaim("copy", "n2", requestFor(w.mustBackUp("a")).Annotations())
	w.duringJob = func(ctx context.Context, _ volumebackup.Repository) error {
		<-ctx.Done()
		return ctx.Err()
	}
	w.startRestores(t.Context())
	testkit.Await(t, "the restore has begun", func() bool { return w.restores.Load() == 1 })
	w.deleteClaim("copy")
	w.pass()
	if len(w.term.restores) > 0 || len(w.failures) > 0 {
		t.Errorf("the leader still has %v and %v", w.term.restores, w.failures)
	}
}

func (w *world) createNamespaceAgain() {
	before := namespaceUID(w.State.View(), "default")
	namespace := ct.Get[*corev1.Namespace](w.cluster, "default")
	namespace.Spec.Finalizers = nil
	w.cluster.Put(namespace)
	w.cluster.Remove(ct.Get[*corev1.Namespace](w.cluster, "default"))
	w.cluster.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
	if namespaceUID(w.State.View(), "default") == before {
		w.t.Fatal("the namespace has kept its UID")
	}
}

// backupsOfAnEarlierOwner returns two backups of the claim a, from before its namespace was created again.
func (w *world) backupsOfAnEarlierOwner() (older, newer catalog.Backup) {
	w.addClaim("a", "n1", nil)
	older = w.mustBackUp("a")
	newer = w.mustBackUp("a")
	w.deleteClaim("a")
	w.createNamespaceAgain()
	return older, newer
}

func TestTheNextOwnerOfANamespaceNeedsAGrant(t *testing.T) {
	w := newWorld(t)
	older, newer := w.backupsOfAnEarlierOwner()
	if listed := w.listAs(tenant, "a"); len(listed) > 0 {
		t.Errorf("the tenant sees %+v", listed)
	}
	w.addClaim("own", "n1", nil)
	for _, path := range []string{holtapi.PathVolumeRestore, holtapi.PathVolumeDump} {
		_, err := w.ask(tenant, path, "claim=own&volume=a&backup="+older.ID)
		expectError(t, err, "has no backup")
	}

	listed := w.listAs(clusterAdmin, "a")
	request := requestFor(older)
	w.addClaim("copy", "n1", nil)
	for _, grant := range []string{"", "made up", listed[0].Grant} {
		request.Grant = grant
		w.annotate("copy", request.Annotations())
		w.pass()
		w.expectState("copy", volumebackup.Restoring, "has no backup")
		if awaited := w.awaitedBackups(w.State.View()); len(awaited) > 0 || w.restores.Load() > 0 {
			t.Errorf("with the grant %q, the claim gets or pins %v", grant, awaited)
		}
	}
	request = requestFor(newer)
	request.Grant = listed[0].Grant
	w.annotate("copy", request.Annotations())
	w.pass()
	if volumebackup.IsRestoring(w.claim("copy")) {
		t.Errorf("with the grant, the claim has %+v", w.status("copy"))
	}

	w.deleteClaim("copy")
	w.createNamespaceAgain()
	w.addClaim("third", "n1", request.Annotations())
	w.pass()
	w.expectState("third", volumebackup.Restoring, "has no backup")
}

func TestARestoreInPlaceNeedsTheRightToCreatePods(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	query := "claim=a&volume=a&backup=" + w.mustBackUp("a").ID
	_, err := w.ask(viewer, holtapi.PathVolumeRestore, query)
	expectError(t, err, "requires permission")
	_, err = w.ask(tenant, holtapi.PathVolumeRestore, query)
	testkit.Must(t, err)
	if count := w.restores.Load(); count != 1 || len(w.listAs(viewer, "a")) != 1 {
		t.Errorf("the agent has got %d restores", count)
	}
}

func TestAFollowerForwardsAndKeepsATenantATenant(t *testing.T) {
	w := newWorld(t)
	w.backupsOfAnEarlierOwner()
	follower := serveAPI(t, New(w.Config), w.api)
	list := follower.URL + holtapi.PathVolumeBackups + "?namespace=default"
	for user, want := range map[string]int{clusterAdmin: 2, tenant: 0} {
		if code, body := w.call(user, "GET", list, ""); code != http.StatusOK || strings.Count(body, `"grant"`) != want {
			t.Errorf("%s gets %d %s", user, code, body)
		}
	}
	if code, _ := w.call(tenant, "POST", follower.URL+holtapi.PathVolumeForget+"?namespace=default&volume=a", ""); code != http.StatusForbidden {
		t.Errorf("a tenant who deletes backups gets the status %d", code)
	}
	// A follower of v0.4.0 sends the request as itself, with these parameters.
	for _, server := range []string{w.api.URL, follower.URL} {
		code, body := w.call("", "GET", server+holtapi.PathVolumeBackups+"?namespace=default&forwarded=true&tenant=true", "")
		if code != http.StatusOK || strings.Contains(body, `"grant"`) {
			t.Errorf("the tenant of a follower of v0.4.0 gets %d %s", code, body)
		}
	}
}

func TestALeaderWithoutTheSettingSaysSo(t *testing.T) {
	w := newWorld(t)
	w.Service.term.Store(nil)
	address := w.Address
	w.Address = ""
	_, err := w.ask(tenant, holtapi.PathVolumeBackups, "")
	expectError(t, err, "to turn that on, set --backup-to")
	testkit.Must(t, w.ReleaseKey(t.Context(), "old"))

	w.Address = address
	w.publish(t.Context())
	w.Address = ""
	w.Lead(t.Context(), w.cluster.Writer)
	const want = "the leader s1 does not have --backup-to"
	_, err = w.ask(tenant, holtapi.PathVolumeBackups, "")
	expectError(t, err, want)
	expectError(t, w.ReleaseKey(t.Context(), "old"), want)
	if settings, _ := settingsIn(w.State.View()); !strings.Contains(settings.Problem, want) {
		t.Errorf("got the settings %+v", settings)
	}
}

func TestARestoredVolumeIsRetainedOnlyIfTheOldOneWas(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	backups := map[string]catalog.Backup{"forged": w.mustBackUp("a")}
	retained := volumeutil.Volume(w.State.View(), "a").DeepCopy()
	retained.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	w.cluster.Put(retained)
	backups["retained"] = w.mustBackUp("a")

	for name, backup := range backups {
		request := requestFor(backup)
		request.Retain = true
		w.addClaim(name, "n1", request.Annotations())
		w.pass()
		policy := volumeutil.Volume(w.State.View(), name).Spec.PersistentVolumeReclaimPolicy
		isRetained := policy == corev1.PersistentVolumeReclaimRetain
		if volumebackup.IsRestoring(w.claim(name)) || isRetained != (name == "retained") {
			t.Errorf("%s: got the policy %q and the annotations %v", name, policy, w.claim(name).Annotations)
		}
	}
}

func TestABlockVolumeIsNotRestoredIntoTheClassLocal(t *testing.T) {
	w := newWorld(t)
	w.cluster.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "local"}, Provisioner: localvolume.Provisioner})
	w.addClaim("a", "n1", nil)
	backup := w.mustBackUp("a")
	backup.Volumes[0].Spec.VolumeMode = new(corev1.PersistentVolumeBlock)
	testkit.Must(t, w.store.Catalog.Add(t.Context(), &backup))
	claim := &pvc{ObjectMeta: metav1.ObjectMeta{Name: "copy", Annotations: requestFor(backup).Annotations()}, Spec: backup.Volumes[0].Spec}
	claim.Spec.StorageClassName = new("local")
	w.cluster.Create(claim)
	w.pass()
	w.expectState("copy", volumebackup.Restoring, "cannot hold a Block volume")
}

func TestTheAdviceAfterAFailedRestoreSparesTheSource(t *testing.T) {
	for into, want := range map[string]string{"data": "--in-place", "copy": "after you have deleted PVC copy"} {
		advice := adviceForAnotherBackup("data", &pvc{ObjectMeta: metav1.ObjectMeta{Name: into}})
		if !strings.Contains(advice, want) || into != "data" && strings.Contains(advice, "--in-place") {
			t.Errorf("the advice for a restore into %s is: %s", into, advice)
		}
	}
}

func TestARestoreOntoALostNodeLeadsToANewClaim(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	backup := w.mustBackUp("a")
	w.addClaim("copy", "gone", requestFor(backup).Annotations())
	w.pass()
	w.expectState("copy", volumebackup.Restoring, "kubectl delete pvc copy -n default, and then holt volume restore a -n default")
}
