package tokens

import (
	"fmt"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/protected"
)

// bind returns the Kubernetes claims for a token of sa. to is the object that the token is bound to, or nil.
func bind(v fsm.View, sa *corev1.ServiceAccount, to *authenticationv1.BoundObjectReference) (*scope, error) {
	s := &scope{Namespace: sa.Namespace, Account: refTo(sa)}
	if to == nil {
		return s, nil
	}
	gvk := schema.FromAPIVersionAndKind(to.APIVersion, to.Kind)
	var err error
	var bound *ref
	switch {
	case gvk.Group == "" && gvk.Kind == "Pod":
		if err := s.bindPod(v, sa, to.Name); err != nil {
			return nil, err
		}
		bound = s.Pod
	case gvk.Group == "" && gvk.Kind == "Secret":
		key := fsm.Key{Resource: "secrets", Namespace: sa.Namespace, Name: to.Name}
		if protected.Hidden(key) { // the response would reveal whether it exists
			return nil, apierrors.NewBadRequest("cannot bind a token to one of the cluster's own keys")
		}
		s.Secret, err = lookUp(v, key)
		bound = s.Secret
	case gvk.Group == "" && gvk.Kind == "Node":
		s.Node, err = lookUp(v, fsm.Key{Resource: "nodes", Name: to.Name})
		bound = s.Node
	default:
		return nil, apierrors.NewBadRequest(fmt.Sprintf("cannot bind token to object of type %s", gvk.String()))
	}
	if err != nil {
		return nil, err
	}
	if to.UID != "" && string(to.UID) != bound.UID {
		return nil, apierrors.NewConflict(schema.GroupResource{Group: gvk.Group, Resource: gvk.Kind}, to.Name,
			fmt.Errorf("the UID in the bound object reference (%s) does not match the UID in record. "+
				"The object might have been deleted and then recreated", to.UID))
	}
	return s, nil
}

// bindPod binds the token to a pod of the account, and notes the pod's node for the token's verifiers. A missing Node,
// which is the only error of lookUp, is not a failure.
func (s *scope) bindPod(v fsm.View, sa *corev1.ServiceAccount, name string) error {
	o, ok := v.Get(fsm.Key{Resource: "pods", Namespace: sa.Namespace, Name: name})
	if !ok {
		return apierrors.NewNotFound(corev1.Resource("pods"), name)
	}
	pod := o.Value.(*corev1.Pod)
	if pod.Spec.ServiceAccountName != sa.Name {
		return apierrors.NewBadRequest(fmt.Sprintf(
			"cannot bind token for serviceaccount %q to pod running with different serviceaccount name.", sa.Name))
	}
	bound := refTo(pod)
	s.Pod = &bound
	if pod.Spec.NodeName == "" {
		return nil
	}
	s.Node = &ref{Name: pod.Spec.NodeName} // the token has the name even if the Node does not exist
	if node, err := lookUp(v, fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName}); err == nil {
		s.Node = node
	}
	return nil
}

func refTo(obj fsm.Value) ref { return ref{obj.GetName(), string(obj.GetUID())} }

func lookUp(v fsm.View, key fsm.Key) (*ref, error) {
	o, ok := v.Get(key)
	if !ok {
		return nil, apierrors.NewNotFound(schema.ParseGroupResource(key.Resource), key.Name)
	}
	r := refTo(o.Value)
	return &r, nil
}
