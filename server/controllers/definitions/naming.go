package definitions

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

type (
	definition = apiextensionsv1.CustomResourceDefinition
	condition  = apiextensionsv1.CustomResourceDefinitionCondition
)

// NewNaming returns the naming controller. Its keys are API groups, so one plan sees all CRDs that compete for a name.
func NewNaming(reg *kinds.Registry) controllers.Controller {
	return controllers.Controller{
		Name: "crd-naming-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{kinds.Definitions: func(_ fsm.View, o *fsm.Object) []fsm.Key {
			return []fsm.Key{{Resource: "groups", Name: o.Value.(*definition).Spec.Group}}
		}},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan { return planGroup(reg, v, key.Name, now) },
	}
}

// holders maps names to the CRDs that hold them.
type holders map[string]string

func (h holders) give(holder string, names ...string) {
	for _, name := range names {
		h[name] = holder
	}
}

// groupNames are the names in use in one group. Resources and kinds do not conflict with each other.
type groupNames struct{ resources, kinds holders }

func planGroup(reg *kinds.Registry, v fsm.View, group string, now time.Time) controllers.Plan {
	used := groupNames{holders{}, holders{}}
	for _, k := range reg.Served() {
		if k.GVK.Group == group {
			used.resources.give("built-in", k.Resource)
			used.kinds.give("built-in", k.GVK.Kind)
		}
	}
	all := slices.Collect(v.ByIndex(kinds.Definitions, kinds.ByGroup, group))
	for _, o := range all {
		names := o.Value.(*definition).Status.AcceptedNames
		used.resources.give(o.Name, names.Plural, names.Singular)
		used.resources.give(o.Name, names.ShortNames...)
		used.kinds.give(o.Name, names.Kind, names.ListKind)
	}
	slices.SortFunc(all, func(a, b *fsm.Object) int { return cmp.Compare(a.Revision, b.Revision) })
	var p controllers.Plan
	for _, o := range all {
		d := o.Value.(*definition)
		next := *d
		next.Status = *d.Status.DeepCopy()
		namesAccepted := used.accept(&next)
		setConditions(&next, namesAccepted, now)
		if !reflect.DeepEqual(&next.Status, &d.Status) {
			p.UpdateStatus(kinds.Definitions, next.DeepCopy())
		}
	}
	return p
}

// accept gives d the free names that it asks for, and returns its NamesAccepted condition.
func (g groupNames) accept(d *definition) condition {
	c := condition{Type: apiextensionsv1.NamesAccepted, Status: apiextensionsv1.ConditionTrue, Reason: "NoConflicts", Message: "no conflicts found"}
	take := func(h holders, reason string, names ...string) bool {
		for _, name := range names {
			if holder, taken := h[name]; taken && holder != d.Name {
				c.Status = apiextensionsv1.ConditionFalse
				c.Reason = reason
				c.Message = fmt.Sprintf("%q is already in use", name)
				return false
			}
		}
		h.give(d.Name, names...)
		return true
	}
	want := d.Spec.Names
	have := &d.Status.AcceptedNames
	if take(g.resources, "PluralConflict", want.Plural) {
		have.Plural = want.Plural
	}
	if take(g.resources, "SingularConflict", want.Singular) {
		have.Singular = want.Singular
	}
	if take(g.resources, "ShortNamesConflict", want.ShortNames...) {
		have.ShortNames = want.ShortNames
	}
	if take(g.kinds, "KindConflict", want.Kind) {
		have.Kind = want.Kind
	}
	if take(g.kinds, "ListKindConflict", want.ListKind) {
		have.ListKind = want.ListKind
	}
	have.Categories = want.Categories
	return c
}

// setConditions updates the conditions of a CRD. An established CRD stays established, even if a new name conflicts.
func setConditions(d *definition, names condition, now time.Time) {
	set := func(t apiextensionsv1.CustomResourceDefinitionConditionType, status apiextensionsv1.ConditionStatus, reason, message string) {
		c := condition{Type: t, Status: status, Reason: reason, Message: message, ObservedGeneration: d.Generation,
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))}
		old := apihelpers.FindCRDCondition(d, t)
		if old == nil {
			d.Status.Conditions = append(d.Status.Conditions, c)
			return
		}
		if old.Status == status {
			c.LastTransitionTime = old.LastTransitionTime
		}
		*old = c
	}
	const (
		yes = apiextensionsv1.ConditionTrue
		no  = apiextensionsv1.ConditionFalse
	)
	d.Status.ObservedGeneration = d.Generation
	set(names.Type, names.Status, names.Reason, names.Message)
	if names.Status == yes || apihelpers.IsCRDConditionTrue(d, apiextensionsv1.Established) {
		set(apiextensionsv1.Established, yes, "InitialNamesAccepted", "the initial names have been accepted")
	} else {
		set(apiextensionsv1.Established, no, "NotAccepted", "not all names are accepted")
	}
	if apihelpers.IsProtectedCommunityGroup(d.Spec.Group) {
		if state, message := apihelpers.GetAPIApprovalState(d.Annotations); state == apihelpers.APIApproved {
			set(apiextensionsv1.KubernetesAPIApprovalPolicyConformant, yes, "ApprovedAnnotation", message)
		} else {
			set(apiextensionsv1.KubernetesAPIApprovalPolicyConformant, no, "UnapprovedAnnotation", message)
		}
	}
	if finalizing(d) {
		set(apiextensionsv1.Terminating, yes, "InstanceDeletionInProgress", "CustomResource deletion is in progress")
	} else if d.DeletionTimestamp != nil {
		set(apiextensionsv1.Terminating, no, "InstanceDeletionCompleted", "removed all instances")
	}
}
