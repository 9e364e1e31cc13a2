package namespace

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/cli/urls"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/holtapi"
)

func (r *restorer) execute(ctx context.Context) error {
	if r.journal == nil {
		r.journal = &journal{Journal: restorejournal.Journal{ID: rand.Text(), Stage: restorejournal.Backup, From: r.Namespace, At: r.AtText}}
		if r.source.point != nil {
			r.journal.Point = r.source.point.ID
		} else {
			r.journal.Trashed = r.source.trashed.UID
		}
	}
	if r.namespace == nil {
		if err := r.createNamespace(ctx); err != nil {
			return err
		}
	}
	lock := &apply.Lock{Applier: r.applier, Namespace: r.target(), Name: journalName, Subject: "the namespace " + r.target(),
		Say: func(format string, args ...any) { r.Note(fmt.Sprintf(format, args...)) }}
	if err := lock.Hold(ctx, r.runStages); err != nil {
		return err
	}
	notReady := r.awaitWorkloads(ctx)
	if ctx.Err() != nil {
		return errors.New("interrupted; the namespace is restored, and its workloads are starting. To wait for them, run the command again")
	}
	if err := r.removeJournal(ctx); err != nil {
		return err
	}
	if err := r.printResult(ctx); err != nil {
		return err
	}
	return notReady
}

func (r *restorer) createNamespace(ctx context.Context) error {
	r.journal.Stage = restorejournal.Volumes
	desired := r.plan.namespace.DeepCopy()
	desired.Annotations[restorejournal.Annotation] = r.journal.Encode()
	desired.Annotations[restorejournal.RestoredFromAnnotation] = string(r.source.saved.Namespace.UID)
	r.namespace = &corev1.Namespace{}
	request := client.Request{Method: http.MethodPost, Path: client.Path(namespaces, "", "", ""), Query: managerQuery, Body: desired}
	err := r.applier.Do(ctx, request, r.namespace)
	if apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("the namespace %s has been created in the meantime; run the command again to see the new plan", r.target())
	}
	if err != nil {
		return fmt.Errorf("create the namespace %s: %w", r.target(), err)
	}
	return nil
}

func (r *restorer) runStages(ctx context.Context) error {
	if err := r.checkPlanIsCurrent(ctx); err != nil {
		return err
	}
	if r.journal.Stage == restorejournal.Backup {
		if err := r.backUpPresent(ctx); err != nil {
			return err
		}
	}
	var err error
	if !r.journal.hasFilledVolumes() {
		err = runAll(ctx, r.restoreImages, r.continueBackups, r.advanceTo(restorejournal.Volumes), r.undoLaterPoints,
			r.stopWriters, r.restoreConfiguration, r.fillClaims, r.advanceTo(restorejournal.Workloads))
	}
	if err == nil && r.journal.Stage == restorejournal.Workloads {
		err = runAll(ctx, r.finishClaims, r.startWorkloads, r.link, r.advanceTo(restorejournal.Ready))
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%w\nThe restore has not finished. To resume it, run the same command again", err)
	if r.journal.Undo != "" && r.journal.Stage != restorejournal.Backup {
		return fmt.Errorf("%w. To go back to the state before it, run: holt namespace restore %s --point %s --no-backup", err, r.target(), r.journal.Undo)
	}
	return err
}

func runAll(ctx context.Context, steps ...func(context.Context) error) error {
	for _, run := range steps {
		if err := run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *restorer) advanceTo(next restorejournal.Stage) func(context.Context) error {
	return func(ctx context.Context) error { return r.advance(ctx, next) }
}

// checkPlanIsCurrent fails if the namespace has been replaced, or a resumed restore has moved on, while the user was reading the plan.
func (r *restorer) checkPlanIsCurrent(ctx context.Context) error {
	live := &corev1.Namespace{}
	if err := r.API.Get(ctx, namespaces, "", r.target(), live); err != nil {
		return err
	}
	stored, err := r.readJournal(ctx, live)
	if err != nil {
		return err
	}
	hasMovedOn := r.survey.resumed != nil && (stored == nil || stored.Encode() != r.journal.Encode())
	if live.UID != r.namespace.UID || hasMovedOn {
		return fmt.Errorf("the namespace %s has changed since the plan was made; run the command again", r.target())
	}
	r.namespace = live
	return nil
}

// backUpPresent writes the journal first. Otherwise a repeated command could take the new point for its source. The stage stays
// Backup until the pods are about to stop, so that a repeated command also saves what they have written since.
func (r *restorer) backUpPresent(ctx context.Context) error {
	replaced, err := r.readUnfinished(ctx)
	if err != nil {
		return err
	}
	if replaced != nil {
		return r.takeOver(ctx, replaced)
	}
	if r.NoBackup {
		return nil
	}
	if err := r.advance(ctx, restorejournal.Backup); err != nil {
		return err
	}
	r.journal.Undo, err = r.takePoint(ctx, r.target(), holtapi.ReasonRestore)
	if err != nil {
		return err
	}
	if r.journal.Undo == "" {
		if err := r.ConfirmWithoutBackup(); err != nil {
			return errors.Join(err, r.removeJournal(ctx))
		}
	}
	return nil
}

func (r *restorer) restoreImages(ctx context.Context) error {
	if !slices.ContainsFunc(r.source.saved.Objects, isImage) {
		return nil
	}
	query := r.source.query(r.Namespace)
	query.Set(holtapi.ParamInto, r.target())
	if err := r.post(ctx, holtapi.PathRestoreImages, query); err != nil {
		return fmt.Errorf("restore the pushed images: %w", err)
	}
	return nil
}

// continueBackups gives a namespace the backups of the one that it is restored from. A copy gets none of the original's.
func (r *restorer) continueBackups(ctx context.Context) error {
	earlier := r.source.saved.Namespace.UID
	if r.isCopy() || !r.isAdmin || earlier == r.namespace.UID {
		return nil
	}
	err := r.post(ctx, holtapi.PathContinueNamespace, url.Values{holtapi.ParamNamespace: {r.target()}, holtapi.ParamUID: {string(earlier)}})
	needsBackups := slices.ContainsFunc(r.plan.claims, func(c *claimStep) bool { return c.origin == fromBackup })
	switch {
	case err == nil || lacksBackups(err):
		return nil
	case needsBackups:
		return fmt.Errorf("pass on the earlier backups: %w", err)
	}
	r.Note("Warning: only cluster administrators will see the namespace's earlier backups, because they could not be passed on: " + err.Error())
	return nil
}

// undoLaterPoints keeps a full recovery from pairing the objects that the user has given up with the restored data.
func (r *restorer) undoLaterPoints(ctx context.Context) error {
	query := url.Values{holtapi.ParamNamespace: {r.target()}}
	if r.source.point != nil && !r.isCopy() {
		query.Set(holtapi.ParamPoint, r.source.point.ID)
	} else if r.survey.namespace == nil {
		return nil
	}
	err := r.post(ctx, holtapi.PathUndoRecoveryPoints, query)
	switch {
	case err == nil || lacksBackups(err):
		return nil
	case r.source.point != nil:
		return fmt.Errorf("mark the later recovery points as undone: %w", err)
	}
	r.Note(fmt.Sprintf("Warning: a full recovery may bring back the replaced objects until you have run holt namespace backup %s: %v", r.target(), err))
	return nil
}

func (r *restorer) post(ctx context.Context, path string, query url.Values) error {
	return r.applier.Do(ctx, client.Request{Method: http.MethodPost, Path: path, Query: query.Encode(), Idempotent: true}, nil)
}

// restoreConfiguration deletes the newer objects, and writes all that start no pods.
func (r *restorer) restoreConfiguration(ctx context.Context) error {
	err := together(r.plan.deletes, func(u object) error {
		if is(u, apply.Claim) {
			return r.deleteClaim(ctx, u)
		}
		return r.delete(ctx, u)
	})
	if err != nil {
		return err
	}
	if err := r.putAll(ctx, isWrittenFirst); err != nil {
		return err
	}
	if err := r.putAll(ctx, func(s *step) bool { return !isWrittenFirst(s) && !startsLate(s) && !isCustom(kindOf(s.desired)) }); err != nil {
		return err
	}
	// A webhook that runs in the namespace has been stopped, so startWorkloads writes what it would have to admit.
	err = r.putAll(ctx, func(s *step) bool { return !startsLate(s) && isCustom(kindOf(s.desired)) })
	if err != nil && !apierrors.IsInternalError(err) {
		return err
	}
	// Until now, an operator outside the namespace may have created workloads from the newer custom resources.
	return r.stopWriters(ctx)
}

// isWrittenFirst reports whether other objects depend on this one. A binding can be written only once its Role exists, and a token's
// Secret is deleted unless its ServiceAccount does.
func isWrittenFirst(s *step) bool {
	return is(s.desired, roleKind, schema.GroupKind{Kind: "ServiceAccount"})
}

// startsLate reports whether an object waits for the volumes. A custom resource that exists does not, because its operator is at
// work already, and must not start the newer version on the restored data. A new quota rejects everything until its usage is known.
func startsLate(s *step) bool {
	return isWorkload(s.desired) || s.live == nil && (isCustom(kindOf(s.desired)) || is(s.desired, quotaKind))
}

// startWorkloads creates the dependents before their owners, which would otherwise create their own.
func (r *restorer) startWorkloads(ctx context.Context) error {
	r.Note("Creating the workloads.")
	successors := r.claimSuccessors()
	for _, s := range r.plan.steps {
		deploy.ReplaceSeenClaims(s.desired, successors)
	}
	for _, layer := range slices.Backward(workloadLayers) {
		if err := r.putAll(ctx, func(s *step) bool { return is(s.desired, layer...) }); err != nil {
			return err
		}
	}
	for _, isOwned := range []bool{true, false} {
		err := r.putOnceAdmitted(ctx, func(s *step) bool {
			hasOwner := len(s.saved.GetOwnerReferences()) > 0
			return s.stored == nil && isCustom(kindOf(s.desired)) && hasOwner == isOwned
		})
		if err != nil {
			return err
		}
	}
	return r.putAll(ctx, func(s *step) bool { return s.stored == nil })
}

// awaitWorkloads waits for the workloads that were ready when they were saved, or just before the restore.
func (r *restorer) awaitWorkloads(ctx context.Context) error {
	var pending []object
	for _, s := range r.plan.steps {
		hasServed := wasServing(s.saved) || s.live != nil && wasServing(s.live)
		if is(s.saved, apply.Deployment, apply.StatefulSet, apply.DaemonSet) && !s.isStopped && hasServed {
			pending = append(pending, s.desired)
		}
	}
	if len(pending) > 0 {
		r.Note("Waiting for the workloads to become ready.")
	}
	return r.await(ctx, func() (string, error) {
		for len(pending) > 0 {
			live, err := r.applier.Get(ctx, pending[0])
			if err != nil {
				return "", err
			}
			if live != nil && !deploy.IsSettled(live) {
				return fmt.Sprintf("the namespace is restored, but %s is not ready; see holt why %[1]s -n %s", apply.Name(live), r.target()), nil
			}
			pending = pending[1:]
		}
		return "", nil
	})
}

func wasServing(saved object) bool {
	available := field[int64](saved.Object, "status.availableReplicas") + field[int64](saved.Object, "status.numberAvailable")
	return available > 0 || deploy.IsSettled(saved)
}

func (r *restorer) printResult(ctx context.Context) error {
	var b strings.Builder
	if r.isCopy() {
		fmt.Fprintf(&b, "Copied the namespace %s to %s.\n", r.Namespace, r.Into)
	} else {
		fmt.Fprintf(&b, "Restored the namespace %s.\n", r.Namespace)
	}
	var addresses []string
	for _, s := range r.plan.steps {
		isPublished := is(s.desired, siteKinds...) || is(s.desired, apply.Service) && field[string](s.desired.Object, "spec.type") != "ClusterIP"
		if !isPublished || r.isCopy() { // a copy is stopped, so nothing would answer
			continue
		}
		if live, _ := r.applier.Get(ctx, s.desired); live != nil { // a missing URL is no reason to fail
			addresses = append(addresses, urls.Of(ctx, r.applier, live)...)
		}
	}
	slices.Sort(addresses)
	for _, address := range slices.Compact(addresses) {
		fmt.Fprintln(&b, "  "+address)
	}
	b.WriteString(r.plan.remainingSteps())
	if r.journal.Undo != "" {
		fmt.Fprintf(&b, "\nTo undo this, run: holt namespace restore %s --point %s\n", r.target(), r.journal.Undo)
	}
	_, err := fmt.Fprint(r.Out, b.String())
	return err
}

// delete deletes an object without its dependents. The plan decides about each of those, and some are claims.
func (r *restorer) delete(ctx context.Context, live object) error {
	policy := metav1.DeletePropagationOrphan
	if is(live, apply.Pod, apply.Service, endpointsKind, apply.Gateway, apply.Claim) { // their dependents are derived
		policy = metav1.DeletePropagationBackground
	}
	if err := r.applier.Delete(ctx, live, policy); err != nil {
		return fmt.Errorf("delete %s: %w", apply.Name(live), err)
	}
	return nil
}
