package api

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// trackFields sets the managedFields of obj, the next state of old. body is the client's body, or the result of its patch.
type trackFields func(old, obj fsm.Value, body runtime.Object) error

// updates assigns the fields that an update or patch changes to the manager.
func (wr *writer) updates(r *request, manager string) trackFields {
	return func(old, obj fsm.Value, body runtime.Object) error {
		scale, isScale := body.(*autoscalingv1.Scale)
		switch {
		case r.sub == nil, r.sub.GVK == r.kind.GVK:
			wr.fields.Update(r.kind, r.info.Subresource, old, obj, manager)
		case isScale:
			return wr.updatesScale(r, old, obj, scale, manager)
		}
		return nil
	}
}

func (wr *writer) updatesScale(r *request, old, obj fsm.Value, scale *autoscalingv1.Scale, manager string) error {
	before, err := r.sub.Get(old)
	if err != nil {
		return err
	}
	entries, err := wr.fields.UpdateScale(r.kind, old, before.(*autoscalingv1.Scale), scale, manager)
	if err == nil {
		obj.SetManagedFields(entries)
	}
	return nil // on an error the old managedFields stay, as with any other update
}

// applied is the trackFields of a server-side apply, which has already put the managedFields into the body.
func applied(_, obj fsm.Value, body runtime.Object) error {
	obj.SetManagedFields(body.(metav1.Object).GetManagedFields())
	return nil
}

// fieldManager returns the field manager of a create or update. options is the kind of the request's options, for
// errors.
func fieldManager(r *request, options string) (string, error) {
	name := r.query.Get("fieldManager")
	if errs := metav1validation.ValidateFieldManager(name, field.NewPath("fieldManager")); len(errs) > 0 {
		return "", invalidOptions(options, errs)
	}
	return managerOf(r, name), nil
}

// patchOptions reads and validates fieldManager and force for a patch of that type.
func patchOptions(r *request, kind types.PatchType) (metav1.PatchOptions, error) {
	o := metav1.PatchOptions{FieldManager: r.query.Get("fieldManager")}
	if r.query.Has("force") {
		force := isTrue(r.query, "force")
		o.Force = &force
	}
	if errs := metav1validation.ValidatePatchOptions(&o, kind); len(errs) > 0 {
		return o, invalidOptions("PatchOptions", errs)
	}
	return o, nil
}

func invalidOptions(kind string, errs field.ErrorList) error {
	return apierrors.NewInvalid(schema.GroupKind{Group: metav1.GroupName, Kind: kind}, "", errs)
}

// managerOf returns name. If name is empty, it returns the first part of the client's User-Agent.
func managerOf(r *request, name string) string {
	if name != "" {
		return name
	}
	agent, _, _ := strings.Cut(r.http.UserAgent(), "/")
	var b strings.Builder
	for _, c := range agent {
		if !unicode.IsPrint(c) {
			continue
		}
		if b.Len()+utf8.RuneLen(c) > metav1validation.FieldManagerMaxLength {
			break
		}
		b.WriteRune(c)
	}
	return b.String()
}

// keepTimes restores the old managedFields timestamps if nothing else changed, so the write is a no-op.
func keepTimes(k *kinds.Kind, op *fsm.Op, old *fsm.Object, obj fsm.Value) error {
	if op.Verb != fsm.Update || obj == nil || bytes.Equal(op.Raw, old.Raw) {
		return nil
	}
	before := old.Value.GetManagedFields()
	after := obj.GetManagedFields()
	if !differOnlyInTimes(before, after) {
		return nil
	}
	obj.SetManagedFields(before)
	raw, err := k.Encode(obj)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	if bytes.Equal(raw, old.Raw) {
		op.Raw = raw
		return nil
	}
	obj.SetManagedFields(after)
	return nil
}

// differOnlyInTimes reports whether two lists differ in their timestamps and in nothing else.
func differOnlyInTimes(a, b []metav1.ManagedFieldsEntry) bool {
	if len(a) != len(b) {
		return false
	}
	timesDiffer := false
	for i, x := range a {
		y := b[i]
		if x.Manager != y.Manager || x.Operation != y.Operation || x.APIVersion != y.APIVersion ||
			x.Subresource != y.Subresource || x.FieldsType != y.FieldsType || !sameFields(x.FieldsV1, y.FieldsV1) {
			return false
		}
		timesDiffer = timesDiffer || !x.Time.Equal(y.Time)
	}
	return timesDiffer
}

func sameFields(a, b *metav1.FieldsV1) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(*b)
}
