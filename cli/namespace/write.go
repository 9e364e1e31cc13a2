package namespace

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
)

// maxAttempts bounds the writes of one object that controllers keep changing.
const maxAttempts = 8

// send creates or updates an object.
func (r *restorer) send(ctx context.Context, method string, u object, dryRun bool) (object, error) {
	name := u.GetName()
	if method == http.MethodPost {
		name = ""
	}
	request := client.Request{Method: method, Path: client.Path(r.survey.resources[u.GroupVersionKind()], r.target(), name, ""), Query: managerQuery,
		Body: u, Idempotent: true}
	if dryRun {
		request.Query += "&dryRun=All"
	}
	stored := &unstructured.Unstructured{}
	if err := r.applier.Do(ctx, request, stored); err != nil {
		return nil, err
	}
	return stored, nil
}

// tryWrites fails if authorization or admission would reject an object in an existing namespace, whose workloads would then stay down.
func (r *restorer) tryWrites(ctx context.Context) error {
	if r.namespace == nil || r.journal != nil {
		return nil
	}
	roles := map[string]action{}
	for _, s := range r.plan.steps {
		if is(s.desired, roleKind) {
			roles[s.desired.GetName()] = s.action
		}
	}
	return together(r.plan.steps, func(s *step) error {
		// A pod or a binding may need objects that do not exist yet.
		awaitsRole := is(s.desired, bindingKind) && roles[field[string](s.desired.Object, "roleRef.name")] == creates
		if s.action == keeps || awaitsRole || is(s.desired, apply.Pod) && s.live == nil {
			return nil
		}
		var err error
		if s.live == nil || isWorkload(s.live) {
			_, err = r.send(ctx, http.MethodPost, s.desired, true)
		} else {
			_, err = r.send(ctx, http.MethodPut, asUpdate(s, s.live), true)
		}
		// A quota counts an object twice in this trial, and an invalid update is done by creating the object again.
		isRejected := apierrors.IsForbidden(err) && !strings.Contains(err.Error(), "exceeded quota") || apierrors.IsBadRequest(err) ||
			apierrors.IsInvalid(err) && (isWorkload(s.desired) || !mayCreateAgain(s.desired))
		if isRejected {
			return fmt.Errorf("nothing was changed, because %s cannot be restored: %w", apply.Name(s.desired), err)
		}
		return nil
	})
}

// putAll writes the objects of the selected steps.
func (r *restorer) putAll(ctx context.Context, selects func(*step) bool) error {
	steps := slices.DeleteFunc(slices.Clone(r.plan.steps), func(s *step) bool { return !selects(s) })
	return together(steps, func(s *step) (err error) {
		for range maxAttempts {
			s.stored, err = r.put(ctx, s)
			isRace := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
			if !isRace && !(apierrors.IsInvalid(err) && r.giveUpAddresses(s.desired, err)) {
				break
			}
		}
		if err != nil {
			return fmt.Errorf("restore %s: %w", apply.Name(s.desired), err)
		}
		return nil
	})
}

// putOnceAdmitted is like putAll, but waits for a webhook whose pods have just been created.
func (r *restorer) putOnceAdmitted(ctx context.Context, selects func(*step) bool) error {
	return r.await(ctx, func() (string, error) {
		err := r.putAll(ctx, selects)
		if apierrors.IsInternalError(err) {
			return err.Error(), nil
		}
		return "", err
	})
}

// put makes one attempt to write an object.
func (r *restorer) put(ctx context.Context, s *step) (object, error) {
	live, err := r.applier.Get(ctx, s.desired)
	switch {
	case err != nil:
		return nil, err
	case live == nil:
		return r.send(ctx, http.MethodPost, s.desired, false)
	case live.GetDeletionTimestamp() != nil:
		return r.createAgain(ctx, s, live)
	case r.OnlyMissing && s.live == nil: // it has been created since the plan was made
		return live, nil
	case is(live, apply.Pod, apply.Job, apply.ReplicaSet, apply.ControllerRevision): // the old ones are gone, so an earlier run has created it
		return live, nil
	case actionFor(&step{desired: s.desired, live: live}) == keeps:
		return live, nil
	}
	stored, err := r.send(ctx, http.MethodPut, asUpdate(s, live), false)
	if !apierrors.IsInvalid(err) || !mayCreateAgain(live) {
		return stored, err
	}
	// An immutable field may differ. The old object goes only if the new one is acceptable.
	_, trialErr := r.send(ctx, http.MethodPost, s.desired, true)
	if trialErr != nil && !apierrors.IsAlreadyExists(trialErr) && !is(live, apply.Service) {
		return nil, err
	}
	return r.createAgain(ctx, s, live)
}

// mayCreateAgain reports whether an object that cannot be updated may be deleted instead. The operator of a custom resource could
// delete its data along with it.
func mayCreateAgain(u object) bool {
	return !is(u, apply.StatefulSet) && !isCustom(kindOf(u))
}

func (r *restorer) createAgain(ctx context.Context, s *step, live object) (object, error) {
	if err := r.delete(ctx, live); err != nil {
		return nil, err
	}
	if err := r.awaitGone(ctx, []object{live}); err != nil {
		return nil, err
	}
	return r.send(ctx, http.MethodPost, s.desired, false)
}

// asUpdate returns the desired object as the next version of a live one.
func asUpdate(s *step, live object) object {
	u := s.desired.DeepCopy()
	u.SetUID(live.GetUID())
	u.SetResourceVersion(live.GetResourceVersion())
	u.SetFinalizers(live.GetFinalizers())
	u.SetOwnerReferences(live.GetOwnerReferences())
	return u
}

// giveUpAddresses removes from a Service the addresses or ports that the server has rejected, and reports whether there were any.
func (r *restorer) giveUpAddresses(u object, err error) (changed bool) {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok || !is(u, apply.Service) || status.ErrStatus.Details == nil {
		return false
	}
	for _, cause := range status.ErrStatus.Details.Causes {
		switch {
		case strings.HasPrefix(cause.Field, "spec.clusterIP"):
			dropClusterIPs(u)
		case strings.HasSuffix(strings.ToLower(cause.Field), "nodeport"):
			dropNodePort(u, cause.Field)
		default:
			continue
		}
		changed = true
		r.Note(fmt.Sprintf("Warning: %s gets a new value for %s, because the old one is not free. "+
			"If your manifests or chart name the old one, change them.", apply.Name(u), cause.Field))
	}
	return changed
}

// dropNodePort removes the node port at a path such as spec.ports[1].nodePort, or all of them if it is another path.
func dropNodePort(service object, path string) {
	for i, port := range mapsAt(service.Object, "spec.ports") {
		if path == fmt.Sprintf("spec.ports[%d].nodePort", i) && port["nodePort"] != nil {
			delete(port, "nodePort")
			return
		}
	}
	dropNodePorts(service)
}

// patchMetadata never changes a later object of the same name.
func (r *restorer) patchMetadata(ctx context.Context, live object, metadata map[string]any) error {
	metadata["uid"] = live.GetUID()
	_, err := r.applier.Merge(ctx, live, journalName, map[string]any{"metadata": metadata})
	return err
}

// link gives all objects their owners, and then their field managers.
func (r *restorer) link(ctx context.Context) error {
	steps := slices.Clone(r.plan.steps)
	for _, c := range r.plan.claims {
		steps = append(steps, &step{saved: c.saved, stored: c.stored})
	}
	successors := map[types.UID]types.UID{}
	for _, s := range steps {
		successors[s.saved.GetUID()] = s.stored.GetUID()
	}
	err := together(steps, func(s *step) error {
		// A controller may have deleted the object already, such as a Job whose time to live is over.
		if err := ignoreNotFound(r.linkObject(ctx, s, successors)); err != nil {
			return fmt.Errorf("restore the owners and field managers of %w", err)
		}
		return nil
	})
	saved := &r.source.saved.Namespace
	if err != nil || r.survey.namespace != nil || len(saved.ManagedFields) == 0 {
		return err
	}
	return r.patchNamespace(ctx, map[string]any{"managedFields": withoutStatus(saved.ManagedFields)})
}

func (r *restorer) linkObject(ctx context.Context, s *step, successors map[types.UID]types.UID) error {
	if r.survey.locked.Has(kindOf(s.stored)) {
		return nil
	}
	var owners []metav1.OwnerReference
	for _, ref := range s.saved.GetOwnerReferences() {
		if successor, isRestored := successors[ref.UID]; isRestored {
			ref.UID = successor
			owners = append(owners, ref)
		} else if r.ownerRemains(ctx, s, ref) {
			owners = append(owners, ref)
		}
	}
	isSameOwner := func(a, b metav1.OwnerReference) bool { return a.UID == b.UID }
	isUnchanged := s.stored.GetUID() == s.saved.GetUID() && s.action == keeps
	if !slices.EqualFunc(owners, s.stored.GetOwnerReferences(), isSameOwner) {
		if err := r.patchMetadata(ctx, s.stored, map[string]any{"ownerReferences": owners}); err != nil {
			return err
		}
	} else if isUnchanged {
		return nil
	}
	managers := withoutStatus(s.saved.GetManagedFields())
	if len(managers) == 0 {
		return nil
	}
	return r.patchMetadata(ctx, s.stored, map[string]any{"managedFields": managers})
}

// ownerRemains reports whether an owner that the restore has not written still exists. A reference to a missing owner would have the
// garbage collector delete the object.
func (r *restorer) ownerRemains(ctx context.Context, s *step, ref metav1.OwnerReference) bool {
	if r.isCopy() {
		return false
	}
	isSame := func(present metav1.OwnerReference) bool { return present.UID == ref.UID }
	if slices.ContainsFunc(s.stored.GetOwnerReferences(), isSame) {
		return true
	}
	owner := &unstructured.Unstructured{}
	owner.SetAPIVersion(ref.APIVersion)
	owner.SetKind(ref.Kind)
	owner.SetName(ref.Name)
	if _, isNamespaced := r.survey.resources[owner.GroupVersionKind()]; isNamespaced {
		owner.SetNamespace(r.target())
	}
	live, err := r.applier.Get(ctx, owner) // after most errors, it is safer to go without the owner
	if apierrors.IsForbidden(err) {
		// The restore cannot have deleted this owner, which existed a moment ago if the replaced object still had it.
		return s.live != nil && slices.ContainsFunc(s.live.GetOwnerReferences(), isSame)
	}
	return live != nil && live.GetUID() == ref.UID && live.GetDeletionTimestamp() == nil
}

func withoutStatus(entries []metav1.ManagedFieldsEntry) []metav1.ManagedFieldsEntry {
	return slices.DeleteFunc(slices.Clone(entries), func(e metav1.ManagedFieldsEntry) bool { return e.Subresource == "status" })
}
