package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
)

// podRequest checks a change to the status of a PodCertificateRequest. The user must be allowed to sign, and the
// certificate's validity must begin at about the current time.
func (c certificates) podRequest(ctx context.Context, a *Attributes, r *certificatesv1.PodCertificateRequest) error {
	old, _ := a.Old.(*certificatesv1.PodCertificateRequest)
	switch {
	case old == nil || equality.Semantic.DeepEqual(r.Status, old.Status):
	case !c.mayUseSigner(ctx, a.User, "sign", old.Spec.SignerName):
		return fmt.Errorf("user not permitted to sign requests with signerName %q", old.Spec.SignerName)
	case r.Status.NotBefore != nil && c.now().Sub(r.Status.NotBefore.Time).Abs() >= 5*time.Minute:
		return errors.New("status.notBefore must be within 5 minutes of the server's current time")
	}
	return nil
}

// restrictedCertificateRequest lets a node request only the certificates that its pods mount. Signers trust the names
// and UIDs in a request, so all of them must match the stored objects.
func restrictedCertificateRequest(node string, a *Attributes) string {
	r, ok := a.Object.(*certificatesv1.PodCertificateRequest)
	if !ok || a.Operation != Create || string(r.Spec.NodeName) != node {
		return "may only create requests with spec.nodeName set to itself"
	}
	find := func(resource, namespace, name string, uid types.UID) fsm.Value {
		if o, ok := a.View.Get(fsm.Key{Resource: resource, Namespace: namespace, Name: name}); ok && o.Value.GetUID() == uid {
			return o.Value
		}
		return nil
	}
	s := &r.Spec
	pod, _ := find("pods", a.Namespace, s.PodName, s.PodUID).(*corev1.Pod)
	switch {
	case find("nodes", "", node, s.NodeUID) == nil:
		return "must specify the UID of its current Node"
	case pod == nil || pod.Spec.NodeName != node || metav1.HasAnnotation(pod.ObjectMeta, corev1.MirrorPodAnnotationKey):
		return "may only request certificates for pods that are bound to it, and not for mirror pods"
	case pod.Spec.ServiceAccountName != s.ServiceAccountName || find("serviceaccounts", a.Namespace, s.ServiceAccountName, s.ServiceAccountUID) == nil:
		return "must specify the pod's service account and its UID"
	}
	usesSigner := func(source corev1.VolumeProjection) bool {
		return source.PodCertificate != nil && source.PodCertificate.SignerName == s.SignerName
	}
	for i := range pod.Spec.Volumes {
		projected := pod.Spec.Volumes[i].Projected
		if projected != nil && slices.ContainsFunc(projected.Sources, usesSigner) {
			return ""
		}
	}
	return "may only request certificates from a signer that one of the pod's podCertificate volumes specifies"
}
