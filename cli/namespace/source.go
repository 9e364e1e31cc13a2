package namespace

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	reasonCopy = "for a copy"
	// trashTimeout is how long the trash may take to list a namespace that has just been deleted.
	trashTimeout = 2 * time.Second
)

var errNotSaved = errors.New("is not in the trash, and has no complete recovery point")

// source is what a namespace is restored from. Either point or trashed is set.
type source struct {
	point   *holtapi.RecoveryPoint
	trashed *holtapi.TrashedNamespace
	saved   holtapi.SavedNamespace
	// notes mention other sources that the user may have meant.
	notes []string
}

// offers are the sources that the cluster has for one name, the newest first.
type offers struct {
	points  []holtapi.RecoveryPoint
	trashed []holtapi.TrashedNamespace
}

// chooseSource also drops the journal of an unfinished restore that the user has replaced by selecting another source.
func (r *restorer) chooseSource(ctx context.Context) (*source, error) {
	if j := r.journal; j != nil {
		switch {
		case j.isTrusted && !r.isAdmin:
			return nil, fmt.Errorf("a cluster administrator has begun to restore the namespace %s, and has to run that command again", r.target())
		case !r.selectsOtherThan(j) && j.From != r.Namespace:
			return nil, fmt.Errorf("a restore of %s into %s has not finished; to resume it, run: %s",
				j.From, r.target(), j.ResumeCommand(r.target()))
		case r.selectsOtherThan(j):
			r.journal = nil
		}
	}
	if r.journal == nil && r.namespace != nil && r.isCopy() && !r.IntoExisting {
		return nil, fmt.Errorf("the namespace %s already exists; choose another name, or pass --into-existing to replace its content", r.Into)
	}
	o := r.Restore
	if r.journal == nil && r.isCopy() && o.Point == "" && o.At.IsZero() && !o.DryRun {
		point, err := r.takePointToCopy(ctx)
		if err != nil {
			return nil, err
		}
		o.Point = point
	}
	all, err := r.readOffers(ctx)
	if err != nil {
		return nil, err
	}
	if r.namespace != nil && r.journal == nil && !o.IntoExisting && o.Trashed == "" {
		// The trash still has the namespace that this one was restored from, and maybe that one's predecessors.
		restoredFrom := types.UID(r.namespace.Annotations[restorejournal.RestoredFromAnnotation])
		if at := slices.IndexFunc(all.trashed, func(n holtapi.TrashedNamespace) bool { return n.UID == restoredFrom }); at >= 0 {
			all.trashed = all.trashed[:at]
		}
	}
	s, err := all.choose(o, r.journal, r.namespace != nil)
	if errors.Is(err, errNotSaved) {
		return nil, r.explainNotSaved(ctx, err)
	}
	if err != nil && r.whyNoPoints != nil && len(all.trashed) == 0 {
		return nil, fmt.Errorf("the namespace %s has no recovery points: %w", r.Namespace, r.whyNoPoints)
	}
	if err != nil {
		return nil, err
	}
	path := holtapi.PathRecoveryPointObjects
	if s.trashed != nil {
		path = holtapi.PathTrashedObjects
	}
	if err := r.API.Do(ctx, client.Request{Method: http.MethodGet, Path: path, Query: s.query(r.Namespace).Encode()}, &s.saved); err != nil {
		return nil, fmt.Errorf("read the saved objects: %w", err)
	}
	return s, nil
}

// selector returns the flag that selects the source.
func (s *source) selector() string {
	if s.trashed != nil {
		return "--uid " + string(s.trashed.UID)
	}
	return "--point " + s.point.ID
}

// query identifies the source to the servers.
func (s *source) query(namespace string) url.Values {
	if s.trashed != nil {
		return url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamUID: {string(s.trashed.UID)}}
	}
	return url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamPoint: {s.point.ID}}
}

func (o Restore) selectsOtherThan(j *journal) bool {
	return o.Point != "" && o.Point != j.Point || o.AtText != "" && o.AtText != j.At || o.Trashed != "" && o.Trashed != j.Trashed
}

// takePointToCopy returns "" if the original has been deleted.
func (r *restorer) takePointToCopy(ctx context.Context) (id string, err error) {
	err = r.API.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(namespaces, "", r.Namespace, "")}, nil)
	if apierrors.IsNotFound(err) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	id, err = r.takePoint(ctx, r.Namespace, reasonCopy)
	if err == nil && id == "" {
		return "", errors.New("a copy needs a recovery point; fix the cause, or select an earlier point with --point or --at")
	}
	return id, err
}

// takePoint returns the ID of a new, complete point. If that fails, it tells the user why, and returns "".
func (r *restorer) takePoint(ctx context.Context, namespace, reason string) (string, error) {
	safeguard := volume.Safeguard{ConfirmWithout: func() error { return nil }}
	return safeguard.Take(ctx, r.volumes, namespace, reason)
}

// listPoints returns no points if the cluster has no backup location, or servers that are too old.
func (r *restorer) listPoints(ctx context.Context, into string) (points []holtapi.RecoveryPoint, err error) {
	query := url.Values{holtapi.ParamNamespace: {r.Namespace}}
	if into != "" {
		query.Set(holtapi.ParamInto, into)
	}
	err = r.applier.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathRecoveryPoints, Query: query.Encode()}, &points)
	if err != nil && !lacksBackups(err) {
		return nil, fmt.Errorf("list the recovery points: %w", err)
	}
	r.whyNoPoints = volume.ExplainOldServers(err)
	return points, nil
}

func lacksBackups(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && (status.ErrStatus.Code == http.StatusPreconditionFailed || status.ErrStatus.Code == http.StatusNotFound)
}

func (r *restorer) readOffers(ctx context.Context) (all offers, err error) {
	began := time.Now()
	for r.isAdmin && !r.isCopy() {
		if all.trashed, err = r.Trash(ctx); err != nil {
			return all, fmt.Errorf("list the trash: %w", err)
		}
		all.trashed = slices.DeleteFunc(all.trashed, func(n holtapi.TrashedNamespace) bool { return n.Name != r.Namespace })
		isListed := slices.ContainsFunc(all.trashed, func(n holtapi.TrashedNamespace) bool { return n.UID == r.deleted })
		if r.deleted == "" || isListed || time.Since(began) > trashTimeout || !sleep.For(ctx, pollInterval) {
			break
		}
	}
	// The trash needs no backup location, so one that is unavailable must not stand in its way.
	needsPoints := r.namespace != nil && !r.IntoExisting || r.Point != "" || !r.At.IsZero()
	if r.journal != nil {
		needsPoints = r.journal.Point != ""
	}
	if needsPoints || len(all.trashed) == 0 {
		all.points, err = r.listPoints(ctx, "")
		return all, err
	}
	brief, cancel := context.WithTimeout(ctx, trashTimeout)
	defer cancel()
	all.points, _ = r.listPoints(brief, "")
	return all, nil
}

// choose selects the source. exists says whether the target namespace exists, and resumed is its journal or nil.
func (all offers) choose(o Restore, resumed *journal, exists bool) (*source, error) {
	mayEnter := !exists || o.isCopy() || o.IntoExisting
	if resumed != nil {
		o.Point = resumed.Point
		o.Trashed = resumed.Trashed
		mayEnter = mayEnter || resumed.isTrusted
	}
	// The advice selects the source, because the namespace that the user deletes now would be the newest one in the trash.
	errOther := func(s *source) error {
		return fmt.Errorf("the namespace %s that exists now is not the one that was saved; either pass --into-existing, which replaces its "+
			"content and gives its users the old data, or delete it and then run: holt namespace restore %[1]s %s", o.Namespace, s.selector())
	}
	switch {
	case o.Trashed != "":
		at := slices.IndexFunc(all.trashed, func(n holtapi.TrashedNamespace) bool { return n.UID == o.Trashed })
		if at < 0 {
			return nil, fmt.Errorf("the trash has no namespace %s with the UID %s; see holt namespace trash, or pass --point", o.Namespace, o.Trashed)
		}
		s := &source{trashed: &all.trashed[at]}
		if !mayEnter {
			return nil, errOther(s)
		}
		return s, nil
	case o.Point != "":
		at := slices.IndexFunc(all.points, func(p holtapi.RecoveryPoint) bool { return p.ID == o.Point })
		if at < 0 {
			return nil, fmt.Errorf("the namespace %s has no recovery point %q; pass --point with one from holt namespace backups %[1]s", o.Namespace, o.Point)
		}
		s := &source{point: &all.points[at]}
		if s.point.Foreign && !mayEnter {
			return nil, errOther(s)
		}
		return s, nil
	}

	own := all.newestPoint(o.At, false)
	earlier := all.earlier(o)
	switch {
	case o.isCopy() && own != nil:
		return &source{point: own}, nil
	case mayEnter && earlier != nil:
		return earlier, nil
	case own != nil:
		s := &source{point: own}
		if earlier != nil && earlier.trashed != nil {
			s.notes = append(s.notes, "An earlier namespace with this name is in the trash. To restore that one instead, pass --into-existing.")
		}
		return s, nil
	case earlier != nil:
		return nil, errOther(earlier)
	case !o.At.IsZero():
		return nil, fmt.Errorf("the namespace %s has no complete recovery point from %s or before; see holt namespace backups %[1]s",
			o.Namespace, formatTime(o.At))
	case exists || o.isCopy():
		return nil, fmt.Errorf("the namespace %s has no complete recovery point; see holt namespace backups %[1]s, "+
			"and holt volume backups -n %[1]s for the backups of single PVCs", o.Namespace)
	}
	return nil, fmt.Errorf("the namespace %s %w", o.Namespace, errNotSaved)
}

// explainNotSaved adds the commands that bring back the volumes of a deleted namespace whose objects are lost.
func (r *restorer) explainNotSaved(ctx context.Context, notSaved error) error {
	commands, err := r.volumes.CommandsToBringBack(ctx, r.Namespace)
	if err != nil {
		return fmt.Errorf("%w; holt volume list shows whether its volumes still have data, because looking for that has failed: %w", notSaved, err)
	}
	if len(commands) == 0 {
		return fmt.Errorf("%w; no data of its volumes was found either, so check the name with holt namespace trash", notSaved)
	}
	return fmt.Errorf("%w.\nIts objects were not saved, but the data of its volumes is still there. Run these commands, and then deploy again:\n"+
		"  kubectl create namespace %s\n  %s", notSaved, r.Namespace, strings.Join(commands, "\n  "))
}

// earlier returns the last state of a deleted namespace with the name, or nil.
func (all offers) earlier(o Restore) *source {
	point := all.newestPoint(o.At, true)
	if len(all.trashed) > 0 && o.At.IsZero() {
		trashed := &all.trashed[0]
		isPointOfLater := point != nil && point.NamespaceUID != trashed.UID && point.Taken.After(trashed.Deleted)
		if !isPointOfLater {
			s := &source{trashed: trashed}
			if len(all.trashed) > 1 {
				s.notes = append(s.notes, "The trash has older namespaces with this name. To restore one of those, pass --uid; see holt namespace trash.")
			}
			return s
		}
	}
	if point == nil {
		return nil
	}
	return &source{point: point}
}

// newestPoint returns the newest complete point that is not later than at, or nil. Unless the user has given a time, it passes over
// the points that were taken before a restore, because they hold what the user wanted to get rid of.
func (all offers) newestPoint(at time.Time, foreign bool) *holtapi.RecoveryPoint {
	var fallback *holtapi.RecoveryPoint
	for i := range all.points {
		p := &all.points[i]
		// The list shows whole seconds, and a time that is copied from it must select that point.
		isTooLate := !at.IsZero() && p.Taken.Truncate(time.Second).After(at)
		switch {
		case !p.Complete || p.Foreign != foreign || isTooLate || holtapi.WasUndone(p.Undone, at):
		case p.Reason != holtapi.ReasonRestore || !at.IsZero():
			return p
		case fallback == nil:
			fallback = p
		}
	}
	return fallback
}
