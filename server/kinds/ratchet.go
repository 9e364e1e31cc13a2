package kinds

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// An earlier release may have stored an object that today's rules refuse. Validation therefore ratchets: a write fails only
// for the errors that it adds. The functions here validate a stored object only after the write has shown errors.

// AddedErrors returns the errors of Validate that obj has and old does not have.
func (k *Kind) AddedErrors(obj, old fsm.Value) field.ErrorList {
	if k.Validate == nil {
		return nil
	}
	errs := k.Validate(obj)
	if len(errs) == 0 || k.Custom != nil { // a definition's schema has its own rules for ratcheting
		return errs
	}
	old = old.DeepCopyObject().(fsm.Value)
	if k.Default != nil {
		k.Default(old)
	}
	return added(errs, func() field.ErrorList { return k.Validate(old) })
}

// added removes from errs one occurrence of each error of the stored object.
func added(errs field.ErrorList, stored func() field.ErrorList) field.ErrorList {
	if len(errs) == 0 {
		return nil
	}
	had := map[string]int{}
	for _, err := range stored() {
		had[err.Error()]++
	}
	return slices.DeleteFunc(errs, func(err *field.Error) bool {
		text := err.Error()
		had[text]--
		return had[text] >= 0
	})
}

// NotInherited removes the errors that a new object has from the stored template of its controller. So a workload that an
// earlier release has stored still gets its pods. Only Holt's own controllers may create objects this way.
func (r *Registry) NotInherited(view fsm.View, obj fsm.Value, errs field.ErrorList) field.ErrorList {
	ref := metav1.GetControllerOfNoCopy(obj)
	if len(errs) == 0 || ref == nil {
		return errs
	}
	k := r.byKind[schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)]
	if k == nil || k.Version != nil || k.Validate == nil {
		return errs
	}
	owner, found := view.Get(k.Key(obj.GetNamespace(), ref.Name))
	if !found || owner.Value.GetUID() != ref.UID {
		return errs
	}
	had := map[string]bool{}
	for _, err := range k.Validate(owner.Value) {
		had[withoutPlace(err)] = true
	}
	return slices.DeleteFunc(errs, func(err *field.Error) bool { return had[withoutPlace(err)] })
}

var subscripts = regexp.MustCompile(`\[[^\]]*\]`)

// withoutPlace keeps only the last name of an error's path, because the field has another place in a template.
func withoutPlace(err *field.Error) string {
	path := subscripts.ReplaceAllString(err.Field, "")
	return fmt.Sprint(path[strings.LastIndex(path, ".")+1:], ": ", err.ErrorBody())
}
