package agent

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	nodev1 "k8s.io/api/node/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/recorder"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/pki"
)

// The resources that an agent uses.
var (
	podsGVR       = corev1.SchemeGroupVersion.WithResource("pods")
	nodesGVR      = corev1.SchemeGroupVersion.WithResource("nodes")
	servicesGVR   = corev1.SchemeGroupVersion.WithResource("services")
	slicesGVR     = discoveryv1.SchemeGroupVersion.WithResource("endpointslices")
	configMapsGVR = corev1.SchemeGroupVersion.WithResource("configmaps")
	secretsGVR    = corev1.SchemeGroupVersion.WithResource("secrets")
	claimsGVR     = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	volumesGVR    = corev1.SchemeGroupVersion.WithResource("persistentvolumes")

	runtimeClassesGVR  = nodev1.SchemeGroupVersion.WithResource("runtimeclasses")
	serviceAccountsGVR = corev1.SchemeGroupVersion.WithResource("serviceaccounts")
)

// cluster is the agent's view of the API: what pods.Cluster and pods.Sources ask for.
type cluster struct {
	client   *client.Client
	node     string
	pods     *client.Cache[corev1.Pod, *corev1.Pod]
	nodes    *client.Cache[corev1.Node, *corev1.Node]
	services *client.Cache[corev1.Service, *corev1.Service]
	slices   *client.Cache[discoveryv1.EndpointSlice, *discoveryv1.EndpointSlice]
	feed     *servicefeed.Feed
	volumes  *client.Cache[corev1.PersistentVolume, *corev1.PersistentVolume]
	folders  volume.Folders
	events   *recorder.Recorder
	log      *slog.Logger
}

// newCluster makes the caches. folders is where volumes are that are folders of this node. changed is called with the name of what changed; it must not block.
func newCluster(c *client.Client, node, folders string, externalIPs []netip.Prefix, changed func(what string), log *slog.Logger) *cluster {
	tell := func(what string) func() { return func() { changed(what) } }
	update := func(ctx context.Context, pv *corev1.PersistentVolume) error { return c.Update(ctx, volumesGVR, pv, "") }
	view := &cluster{
		volumes: client.NewCache[corev1.PersistentVolume](c, volumesGVR, localvolume.NodeField+"="+node, tell(changedVolumes), log),
		folders: volume.Folders{Dir: folders, Node: node, Update: update},
		client:  c, node: node, log: log, events: recorder.New(c, node, log),
		pods:     client.NewCache[corev1.Pod](c, podsGVR, "spec.nodeName="+node, tell(changedPods), log),
		nodes:    client.NewCache[corev1.Node](c, nodesGVR, "", tell(changedNodes), log),
		services: client.NewCache[corev1.Service](c, servicesGVR, "", func() {}, log),
		slices:   client.NewCache[discoveryv1.EndpointSlice](c, slicesGVR, "", func() {}, log),
	}
	view.feed = servicefeed.New(view.services.Synced(), view.slices.Synced())
	view.services.Observe(func(old, now *corev1.Service) { view.feed.SetService(old, withAllowedIPs(now, externalIPs)) })
	view.slices.Observe(view.feed.SetSlice)
	return view
}

// What newCluster's changed is told.
const (
	changedPods    = "pods"
	changedNodes   = "nodes"
	changedVolumes = "volumes"
)

// Pods are those bound to this node.
func (c *cluster) Pods() []*corev1.Pod { return c.pods.List() }

// Services are those of one namespace.
func (c *cluster) Services(namespace string) []*corev1.Service {
	var some []*corev1.Service
	for _, s := range c.services.List() {
		if s.Namespace == namespace {
			some = append(some, s)
		}
	}
	return some
}

// servers returns the servers that the cluster names, and then the configured servers, which may be up again later.
func (c *cluster) servers(configured []string) []string {
	urls := serverURLs(c.feed.Get(types.NamespacedName{Namespace: metav1.NamespaceDefault, Name: "kubernetes"}).Slices)
	for _, s := range configured {
		if !slices.Contains(urls, s) {
			urls = append(urls, s)
		}
	}
	return urls
}

// ConfigMap reads one from the API: the agent may read only those that its pods refer to, one by one.
func (c *cluster) ConfigMap(ctx context.Context, namespace, name string) (*corev1.ConfigMap, error) {
	o := &corev1.ConfigMap{}
	return o, c.client.Get(ctx, configMapsGVR, namespace, name, o)
}

// RuntimeHandler reads the handler of a RuntimeClass from the API.
func (c *cluster) RuntimeHandler(ctx context.Context, class string) (string, error) {
	o := &nodev1.RuntimeClass{}
	err := c.client.Get(ctx, runtimeClassesGVR, "", class, o)
	return o.Handler, err
}

// Secret reads one from the API, as ConfigMap does.
func (c *cluster) Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error) {
	o := &corev1.Secret{}
	return o, c.client.Get(ctx, secretsGVR, namespace, name, o)
}

// CreatePod makes a pod: the mirror of a static one.
func (c *cluster) CreatePod(ctx context.Context, pod *corev1.Pod) error {
	return c.client.Create(ctx, podsGVR, pod)
}

// UpdateStatus writes a pod's status.
func (c *cluster) UpdateStatus(ctx context.Context, pod *corev1.Pod) error {
	return c.client.Update(ctx, podsGVR, pod, "status")
}

// Finish deletes a pod that has ended here. One that is gone already is fine.
func (c *cluster) Finish(ctx context.Context, pod *corev1.Pod) error {
	zero := int64(0)
	err := c.client.Delete(ctx, podsGVR, pod.Namespace, pod.Name, metav1.DeleteOptions{
		GracePeriodSeconds: &zero, Preconditions: &metav1.Preconditions{UID: &pod.UID}})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// Record queues an event about a pod. Events are for people: when too many wait, the newest are dropped.
func (c *cluster) Record(pod *corev1.Pod, kind, reason, message string) {
	c.events.Record(corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name,
		UID: pod.UID, ResourceVersion: pod.ResourceVersion}, kind, reason, message)
}

// recordNode queues an event about the node itself. Its UID is its name, by which kubectl finds the events of a kubelet.
func (c *cluster) recordNode(kind, reason, message string) {
	c.events.Record(corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: c.node, UID: types.UID(c.node)}, kind, reason, message)
}

// serverURLs are the servers that the Service default/kubernetes leads to.
func serverURLs(endpoints []*discoveryv1.EndpointSlice) []string {
	var urls []string
	for _, s := range endpoints {
		if s.Namespace != metav1.NamespaceDefault || s.Labels[discoveryv1.LabelServiceName] != "kubernetes" ||
			len(s.Ports) == 0 || s.Ports[0].Port == nil { // users may write slices too, and ports without a number
			continue
		}
		for _, e := range s.Endpoints {
			urls = append(urls, "https://"+net.JoinHostPort(e.Addresses[0], fmt.Sprint(*s.Ports[0].Port)))
		}
	}
	return urls
}

// allow reports whether a request to the agent comes from a server of the cluster.
func allow(r *http.Request) bool {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return false
	}
	return slices.Contains(r.TLS.VerifiedChains[0][0].Subject.Organization, pki.ServersGroup)
}

// Token asks for a token of the pod's service account that ends with the pod.
func (c *cluster) Token(ctx context.Context, pod *corev1.Pod, audience string, lifetime time.Duration) (volume.Token, error) {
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
		return volume.Token{}, err
	}
	return volume.Token{Value: req.Status.Token, Expires: req.Status.ExpirationTimestamp.Time}, nil
}
