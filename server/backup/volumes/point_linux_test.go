package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/features"
)

func newWorldWithPoints(t *testing.T) *world {
	w := newWorld(t)
	w.cluster.Create(features.List(features.RecoveryPoints))
	return w
}

func (w *world) points() []catalog.Point {
	return w.contents().PointsOf(namespaceUID(w.State.View(), "default"))
}

func askFor[T any](w *world, user, path, query string) (answer T) {
	w.t.Helper()
	body, err := w.ask(user, path, query)
	testkit.Must(w.t, err)
	testkit.Must(w.t, json.Unmarshal([]byte(body), &answer))
	return answer
}

func (w *world) editNamespace(edit func(*corev1.Namespace)) {
	namespace := namespaceIn(w.State.View(), "default").DeepCopy()
	edit(namespace)
	w.cluster.Put(namespace)
}

func TestAFailedPointWithoutVolumesIsInTheSettings(t *testing.T) {
	w := newWorldWithPoints(t)
	for _, outcome := range []error{errors.New("an image is missing"), nil} {
		finish := w.beginPoint(namespaceIn(w.State.View(), "default"))
		finish(t.Context(), outcome)
		got := w.pointProblem(w.State.View())
		if strings.Contains(got, "default has failed: an image is missing") != (outcome != nil) {
			t.Errorf("after the outcome %v, the problem is %q", outcome, got)
		}
	}
}

func TestAFailingVolumeIsRepeatedAloneAndCompletesItsPoint(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	w.addClaim("b", "n2", nil)
	w.addClaim("cache", "n1", map[string]string{volumebackup.IncludeAnnotation: "false"})
	ct.EditStatus(w.cluster, "n2", func(node *corev1.Node) { node.Status.Conditions[0].Status = corev1.ConditionFalse })
	var migrated atomic.Bool
	w.duringJob = func(context.Context, volumebackup.Repository) error {
		if !migrated.Swap(true) {
			w.cluster.Create(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "migrated"}})
		}
		return nil
	}
	retry := func() {
		for goal := range w.failures {
			w.failures[goal] = failure{}
		}
		w.pass()
	}
	w.pass()
	retry()
	points := askFor[[]holtapi.RecoveryPoint](w, tenant, holtapi.PathRecoveryPoints, "")
	if len(points) != 1 || points[0].Complete || !strings.Contains(points[0].Claims[1].Missing, "not Ready") || w.groups() != "a" {
		t.Fatalf("got the points %+v and the backups %q", points, w.groups())
	}

	w.cluster.Put(ct.Node("n2", 10, time.Now()))
	retry()
	w.pass()
	points = askFor[[]holtapi.RecoveryPoint](w, tenant, holtapi.PathRecoveryPoints, "")
	if len(points) != 1 || !points[0].Complete || !strings.Contains(points[0].Claims[2].Missing, "opted out") || w.groups() != "a b" {
		t.Fatalf("got the points %+v and the backups %q", points, w.groups())
	}
	saved := askFor[holtapi.SavedNamespace](w, tenant, holtapi.PathRecoveryPointObjects, "point="+points[0].ID)
	if len(saved.Objects) != 3 || !slices.Equal(saved.Withheld, []string{"persistentvolumes"}) {
		t.Errorf("got %d objects without %v, want only the claims, which are older than the data", len(saved.Objects), saved.Withheld)
	}

	// The policy of the test keeps only the newest of everything, but the point needs its backup.
	w.mustBackUp("a")
	testkit.Must(t, w.expireBackups(t.Context()))
	if got := w.groups(); got != "a a b" {
		t.Errorf("got the backups %q", got)
	}
	w.duringJob = func(context.Context, volumebackup.Repository) error { return errors.New("the disk is broken") }
	body, err := w.ask(tenant, holtapi.PathTakeRecoveryPoint, "")
	if err != nil || !strings.Contains(body, `"complete":false`) || !strings.Contains(body, `"missing":"the disk is broken"`) {
		t.Errorf("got %s: %v", body, err)
	}
	w.duringJob = nil
	retry()
	if newest := w.points()[0]; newest.Reason == "" || w.contents().IsComplete(newest) {
		t.Errorf("a point that was taken by hand has got later data: %+v", newest)
	}
}

func TestANamespaceWithoutClaimsGetsPointsOnlyForChanges(t *testing.T) {
	w := newWorldWithPoints(t)
	w.Interval = time.Nanosecond
	w.editNamespace(func(n *corev1.Namespace) { n.CreationTimestamp = metav1.NewTime(time.Now().Add(-time.Hour)) })
	expectPoints := func(want int) {
		t.Helper()
		w.pass()
		w.pass()
		if got := len(w.contents().Points); got != want {
			t.Fatalf("got %d points, want %d", got, want)
		}
	}
	w.cluster.Create(&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
	w.cluster.Put(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "kubernetes"}})
	expectPoints(0)
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "password"}}
	w.cluster.Create(secret)
	expectPoints(1)
	w.cluster.Remove(ct.Get[*corev1.Secret](w.cluster, "password"))
	expectPoints(2)

	name := w.points()[0].Repository
	testkit.Must(t, w.expireBackups(t.Context()))
	testkit.Must(t, w.prune(t.Context(), name))
	testkit.Must(t, w.verify(t.Context(), name))
	snapshots, err := w.store.Repository(name).Snapshots(t.Context())
	if err != nil || len(snapshots) != 1 || len(w.points()) != 1 || !w.contents().IsComplete(w.points()[0]) {
		t.Errorf("after a prune, there are the snapshots %v and the points %+v: %v", snapshots, w.points(), err)
	}
}

func TestOnlyANamespaceThatContinuesAnotherGetsItsPoints(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	w.cluster.Create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "password"}})
	_, err := w.ask(tenant, holtapi.PathTakeRecoveryPoint, "")
	testkit.Must(t, err)
	point := w.points()[0]
	saved := askFor[holtapi.SavedNamespace](w, viewer, holtapi.PathRecoveryPointObjects, "point="+point.ID)
	if len(saved.Objects) != 1 || !slices.Contains(saved.Withheld, "secrets") {
		t.Errorf("a viewer gets %d objects without %v", len(saved.Objects), saved.Withheld)
	}
	_, err = w.ask(tenant, holtapi.PathRecoveryPoints, "into=kube-system")
	expectError(t, err, "cluster-admin")

	recreate := func(uid types.UID) {
		w.editNamespace(func(n *corev1.Namespace) { n.UID = uid })
	}
	recreate("second")
	_, err = w.ask(tenant, holtapi.PathRecoveryPointObjects, "point="+point.ID)
	expectError(t, err, "has no recovery point")
	if got := askFor[[]holtapi.RecoveryPoint](w, tenant, holtapi.PathRecoveryPoints, ""); len(got) > 0 {
		t.Errorf("a later tenant sees %+v", got)
	}
	_, err = w.ask(tenant, holtapi.PathContinueNamespace, "uid="+string(point.NamespaceUID))
	expectError(t, err, "cluster-admin")
	_, err = w.ask(clusterAdmin, holtapi.PathContinueNamespace, "uid="+string(namespaceUID(w.State.View(), "kube-system")))
	expectError(t, err, "with the same name")
	askFor[holtapi.BackupUpdate](w, clusterAdmin, holtapi.PathContinueNamespace, "uid="+string(point.NamespaceUID))
	recreate("third")
	askFor[holtapi.BackupUpdate](w, clusterAdmin, holtapi.PathContinueNamespace, "uid=second")

	w.beginTerm(w.Service)
	testkit.Must(t, w.refresh(t.Context()))
	got := askFor[[]holtapi.RecoveryPoint](w, tenant, holtapi.PathRecoveryPoints, "")
	if len(got) != 1 || got[0].Foreign || got[0].Claims[0].Backup.Grant != "" || len(w.listAs(tenant, "a")) != 1 {
		t.Errorf("the restored namespace sees %+v", got)
	}
	_, err = w.ask(clusterAdmin, holtapi.PathForgetRecoveryPoints, "")
	expectError(t, err, "no deleted namespace")
	_, err = w.forget(t.Context(), point.Repository)
	expectError(t, err, "still exists")

	recreate("stranger")
	_, err = w.ask(clusterAdmin, holtapi.PathForgetRecoveryPoints, "")
	testkit.Must(t, err)
	if len(w.contents().Points) > 0 || slices.Contains(w.contents().RepositoryNames(), point.Repository) || w.groups() != "a" {
		t.Errorf("there are still the points %v and the repositories %v", w.contents().Points, w.contents().RepositoryNames())
	}
}

func TestGoingBackUndoesTheLaterPoints(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	take := func() string {
		_, err := w.ask(tenant, holtapi.PathTakeRecoveryPoint, "")
		testkit.Must(t, err)
		return w.points()[0].ID
	}
	good := take()
	bad := take()
	wantUndone := func(goodIs, badIs bool) {
		t.Helper()
		points := w.contents().Points
		if points[good].Undone.IsZero() == goodIs || points[bad].Undone.IsZero() == badIs {
			t.Errorf("the points were undone at %v and %v", points[good].Undone, points[bad].Undone)
		}
	}
	askFor[holtapi.BackupUpdate](w, tenant, holtapi.PathUndoRecoveryPoints, "point="+good)
	wantUndone(false, true)
	askFor[holtapi.BackupUpdate](w, tenant, holtapi.PathUndoRecoveryPoints, "point="+bad)
	wantUndone(false, false)

	w.editNamespace(func(n *corev1.Namespace) { n.UID = "stranger" })
	_, err := w.ask(tenant, holtapi.PathUndoRecoveryPoints, "point="+good)
	expectError(t, err, "has no recovery point")
	askFor[holtapi.BackupUpdate](w, tenant, holtapi.PathUndoRecoveryPoints, "")
	wantUndone(false, false)
}

func TestTheBackupsBeforeARestoreAreMarked(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	for _, reason := range []string{"", holtapi.ReasonRestore} {
		_, err := w.ask(tenant, holtapi.PathTakeRecoveryPoint, "reason="+url.QueryEscape(reason))
		testkit.Must(t, err)
	}
	backups := askFor[[]holtapi.BackedUpClaim](w, tenant, holtapi.PathVolumeBackups, "")[0].Backups
	if len(backups) != 2 || !backups[0].BeforeRestore || backups[1].BeforeRestore {
		t.Errorf("got %+v, want only the newer of two to be marked", backups)
	}
}

func TestNoPointDisplacesABackupThatWasJustTakenByHand(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	w.mustBackUp("a")
	w.pass()
	if got := w.groups(); got != "a" || len(w.points()) > 0 {
		t.Errorf("got the backups %q and the points %+v", got, w.points())
	}
}

func TestANamespaceSetsItsOwnInterval(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	setInterval := func(text string) {
		w.editNamespace(func(n *corev1.Namespace) { n.Annotations = map[string]string{volumebackup.IntervalAnnotation: text} })
		w.pass()
	}
	setInterval("never")
	w.expectState("a", volumebackup.Excluded, "turned scheduled backups off")
	w.Policy.MaxInterval = volumebackup.Week
	w.Policy.MinInterval = time.Minute
	setInterval("never")
	setInterval("1ns")
	if got := w.status("a").Interval.Duration; got != time.Minute || w.groups() != "a" {
		t.Errorf("got the interval %s and the backups %q", got, w.groups())
	}
	settings, _ := settingsIn(w.State.View())
	later := volumebackup.Judge(w.claim("a"), volumeOf(w.State.View(), w.claim("a")), settings, time.Now().Add(10*time.Minute))
	if later.State != volumebackup.Overdue {
		t.Errorf("ten minutes later, the claim is %s", later.State)
	}
	setInterval("daily")
	if got := w.status("a"); got.Interval.Duration != 0 || !strings.Contains(got.Warning, "is not an interval") {
		t.Errorf("got the status %+v", got)
	}
}

func TestTheStateIsSavedAfterANamespaceIsDeleted(t *testing.T) {
	w := newWorldWithPoints(t)
	w.addClaim("a", "n1", nil)
	w.pass()
	w.stateIsBehind.Store(false)
	w.pass()
	if len(w.points()) != 1 || w.stateIsBehind.Load() {
		t.Fatalf("got the points %v, and the state is behind: %t", w.points(), w.stateIsBehind.Load())
	}
	w.editNamespace(func(n *corev1.Namespace) { n.DeletionTimestamp = new(metav1.Now()) })
	w.pass()
	if !w.stateIsBehind.Load() {
		t.Error("a recovery would bring the namespace back")
	}
}
