package resourcequota

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/objects/quota"
)

// Step is the admission step. It must run last, because what it admits stays reserved until the write is decided.
func (l *Ledger) Step(ctx context.Context, a *admission.Attributes) error {
	if !mayIncreaseUsage(a) {
		return nil
	}
	for {
		term, err := l.log.Settle(ctx)
		if err != nil {
			return err
		}
		a.Term = term
		unsure, err := l.try(a, term)
		if err == nil || len(unsure) == 0 {
			return err
		}
		// Writes with an unknown outcome may be using up the quota. Once an empty entry is committed after them, each of
		// them is either stored or lost for good.
		if _, err := l.log.Propose(ctx, nil); err != nil {
			return err
		}
		l.forget(unsure)
	}
}

// mayIncreaseUsage reports whether the write can increase a quota's usage. Status updates are always accepted, because they
// report what has already happened.
func mayIncreaseUsage(a *admission.Attributes) bool {
	if !a.Kind.Namespaced || a.Object == nil {
		return false
	}
	if protected.Locked(a.Kind.Key(a.Namespace, name(a))) { // a quota in kube-system must not prevent a revocation
		return false
	}
	switch {
	case a.Operation == admission.Create:
		return a.Subresource == ""
	case a.Operation != admission.Update:
		return false
	}
	switch obj := a.Object.(type) {
	case *corev1.Pod:
		if a.Subresource == "resize" {
			return true
		}
		old, ok := a.Old.(*corev1.Pod)
		if !ok || a.Subresource != "" {
			return false
		}
		// Adding or removing the deadline moves the pod between the scopes Terminating and NotTerminating.
		return (obj.Spec.ActiveDeadlineSeconds == nil) != (old.Spec.ActiveDeadlineSeconds == nil)
	case *corev1.Service, *corev1.PersistentVolumeClaim:
		return a.Subresource == ""
	}
	return false
}

// try admits the write and reserves what it needs. If it rejects the write instead, it also returns the reservations with
// an unknown outcome, which may be the cause.
func (l *Ledger) try(a *admission.Attributes, term uint64) (unsure []*reservation, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	account, err := l.account(a.Namespace, term)
	if err != nil || account == nil {
		return nil, err
	}
	c := &reservation{account: account, key: a.Kind.Key(a.Namespace, name(a)), object: a.Object, old: a.Old, term: term}
	if err := account.admit(c); err != nil {
		return account.unsure(), rejection{a.Forbid(err), err}
	}
	if len(c.charges) > 0 && !a.DryRun {
		account.reservations[c] = true
		a.OnDecided(func(o admission.Outcome) { l.decide(c, o) })
	} else {
		account.drop(c)
	}
	return nil, nil
}

// rejection is the API's error, in which errors.Is also finds its cause.
type rejection struct {
	error
	cause error
}

func (r rejection) Unwrap() []error { return []error{r.error, r.cause} }

// name returns the object's name, which may have been generated for a creation.
func name(a *admission.Attributes) string {
	if n := a.Object.GetName(); n != "" {
		return n
	}
	return a.Name
}

// admit charges the reservation to every quota that counts it, or to none of them if it returns an error.
func (ac *account) admit(c *reservation) error {
	names := slices.Sorted(maps.Keys(ac.usages))
	if pod, ok := c.object.(*corev1.Pod); ok {
		for _, name := range names {
			spec := &ac.usages[name].spec
			limits := quota.Limits(spec, c.key.Resource)
			if len(limits) == 0 || !quota.Selects(spec, pod) {
				continue
			}
			if err := quota.Unnamed(pod, limits); err != nil {
				return fmt.Errorf("%s: %s: %w", problem.TextQuotaFailed, name, err)
			}
		}
	}
	for _, name := range names {
		if err := ac.usages[name].admit(name, c); err != nil {
			ac.drop(c)
			return err
		}
	}
	return nil
}

// admit reserves what the reservation adds, if there is room for it.
func (t *usage) admit(name string, c *reservation) error {
	charge := t.charge(c.key.Resource, c.object, t.at)
	var negative []string
	for n, amount := range charge {
		if amount.Sign() < 0 {
			negative = append(negative, string(n))
		}
	}
	if len(negative) > 0 {
		slices.Sort(negative)
		return errors.New("quota usage is negative for resource(s): " + strings.Join(negative, ","))
	}
	more := t.more(c)
	used := corev1.ResourceList{}
	for n := range more {
		used[n] = t.total(n)
	}
	if _, needsStorage := more[corev1.ResourceRequestsStorage]; needsStorage {
		quota.Add(used, quota.SnapshotCharge(t.store.View(), &t.spec, c.key.Namespace))
	}
	var exceeded []corev1.ResourceName
	for n, amount := range more {
		total := used[n].DeepCopy()
		total.Add(amount)
		if total.Cmp(t.spec.Hard[n]) > 0 {
			exceeded = append(exceeded, n)
		}
	}
	if len(exceeded) > 0 {
		return fmt.Errorf("%w: %s, requested: %s, used: %s, limited: %s", quota.ErrExceeded, name,
			quota.Show(more, exceeded), quota.Show(used, exceeded), quota.Show(t.spec.Hard, exceeded))
	}
	t.reserve(c, more)
	return nil
}

// more returns how much the reservation adds to what its object already uses.
func (t *usage) more(c *reservation) corev1.ResourceList {
	return quota.Grown(t.charge(c.key.Resource, c.object, t.at), t.charge(c.key.Resource, c.old, t.at))
}

// decided reports whether the view shows the outcome of the reservation: a new object exists, or an existing one has
// changed or is gone.
func (c *reservation) decided(v fsm.View) bool {
	o, ok := v.Get(c.key)
	if c.old == nil {
		return ok
	}
	return !ok || o.Value.GetResourceVersion() != c.old.GetResourceVersion()
}
