package dynamic

import (
	"context"
	"fmt"

	admissionv1 "k8s.io/api/admission/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

// attempt is one phase of one write. It belongs to one goroutine.
type attempt struct {
	cfg      *Config
	a        *admission.Attributes
	view     fsm.View
	webhooks []*webhook
	policies []*policy
	bindings []*binding
	versions map[*kinds.Kind]*version

	// round is 1 during reinvocation. changes counts the changes of the object.
	round, changes int
	// reinvoke holds the webhooks and policies that ask for reinvocation, each with the value of changes after its last
	// run.
	reinvoke map[any]int
}

// version is the request in the API version that a rule has matched.
type version struct {
	kind *kinds.Kind
	// object and old have the type of the request's body, such as a Scale. Either may be nil.
	object, old runtime.Object
	// request lacks the UID and the objects.
	request admissionv1.AdmissionRequest
	// inputs keeps the CEL inputs that have been used.
	inputs map[string]any
}

// shouldInvoke reports whether this round invokes the webhook or policy.
func (t *attempt) shouldInvoke(key any) bool {
	seen, asks := t.reinvoke[key]
	changedSinceLastRun := asks && seen != t.changes
	return t.round == 0 || changedSinceLastRun
}

// inVersion returns the request in the version of k.
func (t *attempt) inVersion(ctx context.Context, k *kinds.Kind) (*version, error) {
	if v := t.versions[k]; v != nil {
		return v, nil
	}
	a := t.a
	v := &version{kind: k, object: a.Body, request: newRequest(a, k), inputs: map[string]any{}}
	if a.Object != nil {
		a.Object.GetObjectKind().SetGroupVersionKind(a.Kind.GVK)
	}
	var err error
	if a.Body != nil {
		a.Body.GetObjectKind().SetGroupVersionKind(bodyKind(k, a.Subresource))
	} else {
		v.object, err = bodyOf(ctx, a, a.Object, k)
		if err == nil {
			v.old, err = bodyOf(ctx, a, a.Old, k)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("convert the object to %s: %w", k.GVK.GroupVersion(), err)
	}
	t.versions[k] = v
	return v, nil
}

func bodyKind(k *kinds.Kind, subresource string) schema.GroupVersionKind {
	if sub, ok := k.Subresources[subresource]; ok {
		return sub.GVK
	}
	return k.GVK
}

// bodyOf returns obj in the form that a client of k's version would have sent.
func bodyOf(ctx context.Context, a *admission.Attributes, obj fsm.Value, k *kinds.Kind) (runtime.Object, error) {
	if obj == nil {
		return nil, nil
	}
	gvk := bodyKind(a.Kind, a.Subresource)
	if gvk == a.Kind.GVK {
		return convert(ctx, obj, a.Kind, k)
	}
	body, err := a.Kind.Subresources[a.Subresource].Get(obj)
	if err == nil {
		body.GetObjectKind().SetGroupVersionKind(gvk)
	}
	return body, err
}

// convert returns obj in another version of its kind. The result may share parts with obj.
func convert(ctx context.Context, obj fsm.Value, from, to *kinds.Kind) (fsm.Value, error) {
	if from != to && from.Version != nil {
		obj = from.Version.To(obj)
		obj.GetObjectKind().SetGroupVersionKind(from.Stored().GVK)
	}
	return to.Convert(ctx, obj)
}

func newRequest(a *admission.Attributes, k *kinds.Kind) admissionv1.AdmissionRequest {
	r := admissionv1.AdmissionRequest{
		Kind:               metav1.GroupVersionKind(bodyKind(k, a.Subresource)),
		Resource:           metav1.GroupVersionResource(k.GVR()),
		RequestKind:        new(metav1.GroupVersionKind(bodyKind(a.Kind, a.Subresource))),
		RequestResource:    new(metav1.GroupVersionResource(a.Kind.GVR())),
		SubResource:        a.Subresource,
		RequestSubResource: a.Subresource,
		Name:               a.Name,
		Namespace:          a.Namespace,
		Operation:          admissionv1.Operation(a.Operation),
		DryRun:             new(a.DryRun),
		UserInfo: authenticationv1.UserInfo{
			Username: a.User.Name,
			UID:      a.User.UID,
			Groups:   a.User.Groups,
			Extra:    map[string]authenticationv1.ExtraValue{},
		},
		Options: runtime.RawExtension{Object: options(a)},
	}
	for key, values := range a.User.Extra {
		r.UserInfo.Extra[key] = values
	}
	if a.Kind.StoredAs() == namespaces { // as in Kubernetes
		r.Namespace = a.Name
	}
	return r
}

// options returns the options of the operation. A patch has the options of the create or update that it results in.
func options(a *admission.Attributes) runtime.Object {
	var o runtime.Object
	var kind string
	var dryRun *[]string
	switch a.Operation {
	case admission.Create:
		typed := &metav1.CreateOptions{}
		o = typed
		kind = "CreateOptions"
		dryRun = &typed.DryRun
	case admission.Update:
		typed := &metav1.UpdateOptions{}
		o = typed
		kind = "UpdateOptions"
		dryRun = &typed.DryRun
	case admission.Delete:
		typed := &metav1.DeleteOptions{}
		o = typed
		kind = "DeleteOptions"
		dryRun = &typed.DryRun
	default:
		return nil
	}
	if a.Caller != nil {
		a.Caller.ReadOptions(o)
	}
	if a.DryRun { // the requests of holt plan do not carry the option
		*dryRun = []string{metav1.DryRunAll}
	}
	o.GetObjectKind().SetGroupVersionKind(metav1.SchemeGroupVersion.WithKind(kind))
	return o
}
