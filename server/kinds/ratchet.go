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

// An earlier release may have stored an object that the current rules reject. Validation therefore ratchets: a write fails
// only for the errors that it adds. To save time, these functions validate the stored object only if the new one has
// errors.

// AddedErrors returns the errors of Validate that obj has and old does not have.
func (k *Kind) AddedErrors(obj, old fsm.Value) field.ErrorList {
	if k.Validate == nil {
		return nil
	}
	errs := k.Validate(obj)
	if len(errs) == 0 || k.Custom != nil { // a CRD's schema has its own rules for ratcheting
		return errs
	}
	old = old.DeepCopyObject().(fsm.Value)
	if k.Default != nil {
		k.Default(old)
	}
	return newErrors(errs, func() field.ErrorList { return k.Validate(old) })
}

// newErrors returns the errors in errs that the stored object does not have. Each stored error cancels one equal error.
func newErrors(errs field.ErrorList, stored func() field.ErrorList) field.ErrorList {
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

// NotInherited removes the errors that a new object has inherited from its controller's stored template, so that a
// workload stored by an earlier release still gets its pods. Only Holt's own controllers may create objects this way.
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
		had[withoutPathPrefix(err)] = true
	}
	return slices.DeleteFunc(errs, func(err *field.Error) bool { return had[withoutPathPrefix(err)] })
}

var subscripts = regexp.MustCompile(`\[[^\]]*\]`)

// withoutPathPrefix formats an error with only the last name of its path, because the same field has a different path in a
// template.
func withoutPathPrefix(err *field.Error) string {
	path := subscripts.ReplaceAllString(err.Field, "")
	lastName := path[strings.LastIndex(path, ".")+1:]
	return fmt.Sprint(lastName, ": ", err.ErrorBody())
}
