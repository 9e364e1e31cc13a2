package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/admin"
)

// maxReason bounds the reason of a point, in characters.
const maxReason = 100

func (t *term) servePoints(w http.ResponseWriter, r request) {
	l := t.newListing(r)
	var into types.UID
	if name := r.query.Get(holtapi.ParamInto); name != "" {
		if !r.isAdmin {
			admin.WriteStatus(w, http.StatusForbidden, "restoring into another namespace requires the cluster-admin role")
			return
		}
		into = namespaceUID(l.view, name)
		if into == "" {
			admin.WriteStatus(w, http.StatusConflict, fmt.Sprintf("the namespace %s does not exist; create it first", name))
			return
		}
	}
	points := []holtapi.RecoveryPoint{}
	for _, point := range slices.SortedFunc(maps.Values(l.contents.Points), catalog.NewestPointFirst) {
		if (r.namespace == "" || point.Namespace == r.namespace) && r.maySee(l.view, l.contents, l.contents.ObjectsEntry(point).Backup) {
			points = append(points, l.describePoint(point, into))
		}
	}
	admin.WriteJSON(w, http.StatusOK, points)
}

// describePoint must only be called with a point that the user may see. If into is set, the grants are for that namespace.
func (l *listing) describePoint(point catalog.Point, into types.UID) holtapi.RecoveryPoint {
	listed := holtapi.RecoveryPoint{ID: point.ID, Namespace: point.Namespace, NamespaceUID: point.NamespaceUID, Taken: point.Taken,
		Reason: point.Reason, Objects: point.Objects, Complete: l.contents.IsComplete(point)}
	listed.Undone = l.contents.UndoneAt(point, savednamespace.RewindsOf(l.view))
	listed.Foreign = !l.contents.Owns(namespaceUID(l.view, point.Namespace), point.NamespaceUID)
	switch {
	case l.contents.Repositories[point.Repository].Damage != "":
		listed.Problem = "the repository of its objects is damaged"
	case !point.Finished:
		listed.Problem = "it is still being taken, was interrupted, or lacks its pushed images"
	}
	for _, claim := range point.Claims {
		described := holtapi.PointClaim{Name: claim.Name, Missing: claim.Missing, Skipped: claim.Skipped}
		backup := l.contents.Backups[claim.Backup]
		at := slices.IndexFunc(backup.Volumes, func(v catalog.Volume) bool { return v.Name == claim.Volume })
		switch {
		case at >= 0 && backup.NamespaceUID == point.NamespaceUID:
			described.Backup = new(l.describe(backup, backup.Volumes[at], cmp.Or(into, namespaceUID(l.view, point.Namespace))))
		case claim.Backup != "":
			described.Missing = "its backup has been deleted"
		}
		listed.Claims = append(listed.Claims, described)
	}
	return listed
}

// requirePoints answers the request and returns false while some server is too old.
func (t *term) requirePoints(w http.ResponseWriter) bool {
	known := features.Known(t.State.View(), features.RecoveryPoints)
	if !known {
		admin.WriteStatus(w, http.StatusNotFound, "some server is too old for recovery points; finish the upgrade first")
	}
	return known
}

func (t *term) serveTakePoint(w http.ResponseWriter, r request) {
	if !t.requirePoints(w) {
		return
	}
	streamOutcome(w, r, func(progress progressFunc) (holtapi.BackupUpdate, error) {
		v := t.State.View()
		if err := checkTakesPoints(v, r.namespace); err != nil {
			return holtapi.BackupUpdate{}, err
		}
		reason := cmp.Or(plaintext.ShortLine(r.query.Get(holtapi.ParamReason), maxReason), "by hand")
		t.mu.Lock()
		finish := t.beginPoint(namespaceIn(v, r.namespace))
		t.mu.Unlock()
		result, err := t.takePoint(r.ctx, pointRequest{namespace: r.namespace, reason: reason, ifChanged: r.query.Has(holtapi.ParamIfChanged), progress: progress})
		finish(r.ctx, err)
		t.publish(r.ctx)
		if err != nil || result.point.ID == "" {
			return holtapi.BackupUpdate{}, err
		}
		l := t.newListing(r)
		if !r.maySee(l.view, l.contents, l.contents.ObjectsEntry(result.point).Backup) {
			return holtapi.BackupUpdate{}, fmt.Errorf("the namespace %s was deleted meanwhile", r.namespace)
		}
		point := l.describePoint(result.point, "")
		for i, claim := range point.Claims {
			if claim.Backup != nil {
				l.claim(point.Namespace, claim.Name).Backups = []holtapi.VolumeBackup{*claim.Backup}
			} else if err, failed := result.failures[claim.Name]; failed {
				point.Claims[i].Missing = r.explain(err) // this user may get more than the catalog has
			}
		}
		return holtapi.BackupUpdate{Point: &point, Claims: l.sorted()}, nil
	})
}

func (t *term) serveObjects(w http.ResponseWriter, r request) {
	t.withObjects(w, r, func(saved holtapi.SavedNamespace) {
		if !r.isAdmin {
			t.withhold(r, &saved)
		}
		admin.WriteJSON(w, http.StatusOK, saved)
	})
}

// WithPoint passes all objects of the recovery point that a request names to respond, if the user may see that point. Otherwise it
// responds itself.
func (s *Service) WithPoint(w http.ResponseWriter, r *http.Request, user auth.User, respond func(holtapi.SavedNamespace)) {
	objects := routes[holtapi.PathRecoveryPointObjects]
	objects.serve = func(t *term, w http.ResponseWriter, r request) { t.withObjects(w, r, respond) }
	s.serve(w, r, user, objects)
}

func (t *term) withObjects(w http.ResponseWriter, r request, respond func(holtapi.SavedNamespace)) {
	id := r.query.Get(holtapi.ParamPoint)
	contents := t.store.Catalog.Contents()
	point, found := contents.Points[id]
	// One message for all cases, so that a tenant learns nothing about the points of others.
	if !found || point.Namespace != r.namespace || !r.maySee(t.State.View(), contents, contents.ObjectsEntry(point).Backup) {
		admin.WriteStatus(w, http.StatusConflict, fmt.Sprintf("the namespace %s has no recovery point %.20q; see holt namespace backups %[1]s", r.namespace, id))
		return
	}
	var saved holtapi.SavedNamespace
	release, err := t.turns.take(r.ctx, "objects/"+r.namespace) // one tenant cannot run any number of restics
	if err == nil {
		saved, err = t.readObjects(r, point)
		release()
	}
	if err != nil {
		admin.WriteStatus(w, http.StatusConflict, r.explain(err))
		return
	}
	respond(saved)
}

// readObjects makes a prune of the repository yield, because that would delete files under the reader.
func (t *term) readObjects(r request, point catalog.Point) (holtapi.SavedNamespace, error) {
	release, err := t.turns.take(r.ctx, catalog.VolumeOf(point.Repository))
	if err != nil {
		return holtapi.SavedNamespace{}, err
	}
	defer release()
	saved, err := t.store.ReadObjects(r.ctx, point, t.Keys())
	t.suspectIfResticFailed(point.Repository, err)
	return saved, err
}

// withhold removes the objects that the user may not list. Nobody can tell that for a kind whose CRD is gone.
func (t *term) withhold(r request, saved *holtapi.SavedNamespace) {
	withheld := map[string]bool{}
	saved.Objects = slices.DeleteFunc(saved.Objects, func(object *unstructured.Unstructured) bool {
		groupKind := object.GroupVersionKind().GroupKind()
		resource := groupKind.String()
		kind := t.Kinds.ByGroupKind(groupKind)
		if kind != nil {
			resource = kind.GroupResource().String()
		}
		if kind == nil || !r.may.List(resource, r.namespace) {
			withheld[resource] = true
		}
		return withheld[resource]
	})
	if len(saved.Volumes) > 0 && !r.may.List(volumeutil.Volumes, "") {
		saved.Volumes = nil
		withheld[volumeutil.Volumes] = true
	}
	saved.Withheld = slices.Sorted(maps.Keys(withheld))
}

func (t *term) serveContinue(w http.ResponseWriter, r request) {
	if !t.requirePoints(w) {
		return
	}
	if err := t.continueNamespace(r, types.UID(r.query.Get(holtapi.ParamUID))); err != nil {
		admin.WriteStatus(w, http.StatusConflict, err.Error())
		return
	}
	admin.WriteJSON(w, http.StatusOK, holtapi.BackupUpdate{Done: true})
}

func (t *term) continueNamespace(r request, earlier types.UID) error {
	if err := t.Linearize(r.ctx); err != nil {
		return fmt.Errorf("read the latest state: %w", err)
	}
	v := t.State.View()
	uid := namespaceUID(v, r.namespace)
	contents := t.store.Catalog.Contents()
	switch {
	case uid == "":
		return fmt.Errorf("the namespace %s does not exist; create it first", r.namespace)
	case earlier == "":
		return errors.New("the request lacks the UID of the earlier namespace")
	case contents.Owns(uid, earlier):
		return nil
	}
	hasOtherName := ownersIn(v, contents)[earlier] != ""
	for _, backup := range contents.Backups {
		hasOtherName = hasOtherName || backup.NamespaceUID == earlier && backup.Namespace != r.namespace
	}
	for _, point := range contents.PointsOf(earlier) {
		hasOtherName = hasOtherName || point.Namespace != r.namespace
	}
	if hasOtherName {
		return fmt.Errorf("the namespace %s can only continue a deleted namespace with the same name, and a copy begins its own backups", r.namespace)
	}
	return t.store.Catalog.Continue(r.ctx, uid, earlier)
}

func (t *term) serveUndoPoints(w http.ResponseWriter, r request) {
	if err := t.undoPoints(r, r.query.Get(holtapi.ParamPoint)); err != nil {
		admin.WriteStatus(w, http.StatusConflict, r.explain(err))
		return
	}
	admin.WriteJSON(w, http.StatusOK, holtapi.BackupUpdate{Done: true})
}

// undoPoints makes a point the one that the namespace's present follows from. id may be empty.
func (t *term) undoPoints(r request, id string) error {
	if err := t.Linearize(r.ctx); err != nil {
		return fmt.Errorf("read the latest state: %w", err)
	}
	contents := t.store.Catalog.Contents()
	uid := namespaceUID(t.State.View(), r.namespace)
	if id == "" {
		return t.store.Catalog.UndoPoints(r.ctx, func(p catalog.Point) bool { return p.NamespaceUID == uid })
	}
	target, exists := contents.Points[id]
	if !exists || !contents.Owns(uid, target.NamespaceUID) {
		return fmt.Errorf("the namespace %s has no recovery point %.20q; see holt namespace backups %[1]s", r.namespace, id)
	}
	if !target.Undone.IsZero() {
		if err := t.store.Catalog.UpdatePoint(r.ctx, id, func(p *catalog.Point) { p.Undone = time.Time{} }); err != nil {
			return err
		}
	}
	isLater := func(p catalog.Point) bool { return contents.Owns(uid, p.NamespaceUID) && p.Sequence > target.Sequence }
	return t.store.Catalog.UndoPoints(r.ctx, isLater)
}

func (t *term) serveForgetPoints(w http.ResponseWriter, r request) {
	streamOutcome(w, r, func(progressFunc) (holtapi.BackupUpdate, error) {
		count, err := t.forgetPoints(r.ctx, r.namespace)
		return holtapi.BackupUpdate{Forgotten: count}, err
	})
}
