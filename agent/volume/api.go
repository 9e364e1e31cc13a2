package volume

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

var (
	configMapsGVR      = corev1.SchemeGroupVersion.WithResource("configmaps")
	secretsGVR         = corev1.SchemeGroupVersion.WithResource("secrets")
	claimsGVR          = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	volumesGVR         = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
	serviceAccountsGVR = corev1.SchemeGroupVersion.WithResource("serviceaccounts")
	nodesGVR           = corev1.SchemeGroupVersion.WithResource("nodes")
	trustBundlesGVR    = certificatesv1.SchemeGroupVersion.WithResource("clustertrustbundles")
	podRequestsGVR     = certificatesv1.SchemeGroupVersion.WithResource("podcertificaterequests")
)

// API implements Source and Certificates with a node's client. It reads objects one by one, because a node may read only
// the objects that its pods refer to. Any goroutine may use it.
type API struct {
	// Admit, unless it is nil, is the final check before a pod mounts a PersistentVolumeClaim.
	Admit     func(context.Context, *corev1.PersistentVolumeClaim, *corev1.PersistentVolume) error
	client    *client.Client
	node      string
	localDirs LocalDirs
}

// NewAPI returns the API of a node whose local persistent volumes are directories in dir.
func NewAPI(c *client.Client, node, dir string) API {
	update := func(ctx context.Context, pv *corev1.PersistentVolume) error { return c.Update(ctx, volumesGVR, pv, "") }
	return API{client: c, node: node, localDirs: LocalDirs{Dir: dir, Node: node, Update: update}}
}

// ConfigMap implements Source.
func (c API) ConfigMap(ctx context.Context, pod *corev1.Pod, name string) (*corev1.ConfigMap, error) {
	o := &corev1.ConfigMap{}
	return o, c.getFor(ctx, pod, configMapsGVR, name, o)
}

// Secret implements Source.
func (c API) Secret(ctx context.Context, pod *corev1.Pod, name string) (*corev1.Secret, error) {
	o := &corev1.Secret{}
	return o, c.getFor(ctx, pod, secretsGVR, name, o)
}

// getFor reads a ConfigMap or a Secret with the values that the pod's version gets.
func (c API) getFor(ctx context.Context, pod *corev1.Pod, resource schema.GroupVersionResource, name string, out client.Object) error {
	request := client.Request{Method: http.MethodGet, Path: client.Path(resource, pod.Namespace, name, "")}
	if version := podconfig.VersionOf(&pod.ObjectMeta); version != "" {
		request.Query = url.Values{podconfig.VersionParameter: {version}}.Encode()
	}
	return c.client.Do(ctx, request, out)
}

// Token implements Source.
func (c API) Token(ctx context.Context, pod *corev1.Pod, audience string, lifetime time.Duration) (Token, error) {
	seconds := int64(lifetime / time.Second)
	req := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		ExpirationSeconds: &seconds,
		BoundObjectRef:    &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID},
	}}
	if audience != "" {
		req.Spec.Audiences = []string{audience}
	}
	path := client.Path(serviceAccountsGVR, pod.Namespace, pod.Spec.ServiceAccountName, "token")
	if err := c.client.Do(ctx, client.Request{Method: http.MethodPost, Path: path, Body: req}, req); err != nil {
		return Token{}, err
	}
	return Token{Value: req.Status.Token, Expires: req.Status.ExpirationTimestamp.Time}, nil
}

// Volume implements Source. It also creates the directory of a local volume when the volume is first used. If only that
// fails, it returns the volume along with the error.
func (c API) Volume(ctx context.Context, pod *corev1.Pod, v *corev1.Volume) (*corev1.PersistentVolume, error) {
	name, own := ClaimName(pod, v)
	claim := &corev1.PersistentVolumeClaim{}
	if err := c.client.Get(ctx, claimsGVR, pod.Namespace, name, claim); err != nil {
		return nil, err
	}
	switch {
	case own && !metav1.IsControlledBy(claim, pod):
		return nil, fmt.Errorf("PVC %q was not created for pod %q (pod is not owner)", pod.Namespace+"/"+name, pod.Namespace+"/"+pod.Name)
	case claim.DeletionTimestamp != nil:
		return nil, fmt.Errorf("PVC is being deleted: %s/%s", pod.Namespace, name)
	case claim.Status.Phase != corev1.ClaimBound || claim.Spec.VolumeName == "":
		return nil, fmt.Errorf("PVC is not bound: %s/%s", pod.Namespace, name)
	}
	pv := &corev1.PersistentVolume{}
	if err := c.client.Get(ctx, volumesGVR, "", claim.Spec.VolumeName, pv); err != nil {
		return nil, err
	}
	if ref := pv.Spec.ClaimRef; ref == nil || ref.UID != claim.UID {
		return nil, fmt.Errorf("PV %q is bound to a claim other than %s/%s", pv.Name, pod.Namespace, name)
	}
	if err := volumedata.CheckNotMisplaced(pv); err != nil {
		return nil, err
	}
	if c.Admit != nil {
		if err := c.Admit(ctx, claim, pv); err != nil {
			return nil, err
		}
	}
	return pv, c.localDirs.Make(ctx, pv)
}

// TrustBundles implements Certificates.
func (c API) TrustBundles(ctx context.Context, byField fields.Selector,
	byLabel labels.Selector) ([]certificatesv1.ClusterTrustBundle, error) {
	var list certificatesv1.ClusterTrustBundleList
	query := url.Values{"fieldSelector": {byField.String()}, "labelSelector": {byLabel.String()}}
	path := client.Path(trustBundlesGVR, "", "", "")
	err := c.client.Do(ctx, client.Request{Method: http.MethodGet, Path: path, Query: query.Encode()}, &list)
	return list.Items, err
}

// RequestCertificate implements Certificates.
func (c API) RequestCertificate(ctx context.Context, pod *corev1.Pod, want *corev1.PodCertificateProjection,
	stub []byte) (string, error) {
	var account corev1.ServiceAccount
	if err := c.client.Get(ctx, serviceAccountsGVR, pod.Namespace, pod.Spec.ServiceAccountName, &account); err != nil {
		return "", err
	}
	var own corev1.Node
	if err := c.client.Get(ctx, nodesGVR, "", c.node, &own); err != nil {
		return "", err
	}
	r := &certificatesv1.PodCertificateRequest{
		ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, GenerateName: "req-"},
		Spec: certificatesv1.PodCertificateRequestSpec{
			SignerName: want.SignerName, MaxExpirationSeconds: want.MaxExpirationSeconds, UnverifiedUserAnnotations: want.UserAnnotations,
			PodName: pod.Name, PodUID: pod.UID, ServiceAccountName: account.Name, ServiceAccountUID: account.UID,
			NodeName: types.NodeName(own.Name), NodeUID: own.UID, StubPKCS10Request: stub,
		},
	}
	err := c.client.Create(ctx, podRequestsGVR, r)
	return r.Name, err
}

// CertificateRequest implements Certificates.
func (c API) CertificateRequest(ctx context.Context, namespace, name string) (*certificatesv1.PodCertificateRequest, error) {
	r := &certificatesv1.PodCertificateRequest{}
	return r, c.client.Get(ctx, podRequestsGVR, namespace, name, r)
}
