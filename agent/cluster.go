package agent

import (
	"context"
	"log/slog"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	nodev1 "k8s.io/api/node/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/recorder"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/nodepeer"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/dualstack"
)

var (
	podsGVR           = corev1.SchemeGroupVersion.WithResource("pods")
	nodesGVR          = corev1.SchemeGroupVersion.WithResource("nodes")
	namespacesGVR     = corev1.SchemeGroupVersion.WithResource("namespaces")
	servicesGVR       = corev1.SchemeGroupVersion.WithResource("services")
	slicesGVR         = discoveryv1.SchemeGroupVersion.WithResource("endpointslices")
	volumesGVR        = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
	runtimeClassesGVR = nodev1.SchemeGroupVersion.WithResource("runtimeclasses")
)

// cluster is the agent's view of the API: its caches, and the requests that pods need.
type cluster struct {
	volume.API
	api       *client.Client
	node      string
	pods      *client.Cache[corev1.Pod, *corev1.Pod]
	own       *client.Cache[corev1.Node, *corev1.Node] // only this node, in full
	nodes     *client.Cache[corev1.Node, *corev1.Node] // all nodes, with only the fields of nodepeer
	services  *client.Cache[corev1.Service, *corev1.Service]
	slices    *client.Cache[discoveryv1.EndpointSlice, *discoveryv1.EndpointSlice]
	feed      *servicefeed.Feed
	volumes   *client.Cache[corev1.PersistentVolume, *corev1.PersistentVolume]
	transfers *transfer.Service
	inventory *inventory.Inventory // set by newSizedVolumes
	events    *recorder.Recorder
	wake      wakeups
	log       *slog.Logger
}

// wakeups has one signal for each loop that depends on a cache. Each field's comment lists the changes that raise it.
type wakeups struct {
	pods       signal // the pods of the API, and static pods
	mirrors    signal // the pods of the API, this node's Node, and the end of the first lists
	peers      signal // Nodes, the pod ranges, and the results of the path checks
	subnet     signal // this node's Node
	podRanges  signal // this node's Node
	nodeStatus signal // this node's Node, the node's health, and device plugins
	volumes    signal // this node's local volumes and VolumeCopies
	inventory  signal // the same, and this node's Node
	devices    signal // device plugins and DRA drivers
	hostPorts  signal // the desired pods, their addresses, and the ranges of pods and Services
}

// newCluster creates the caches. They stay empty until start is called.
func newCluster(cfg *Config, api *client.Client, isOutside bool) *cluster {
	wake := wakeups{
		pods:       newSignal(),
		mirrors:    newSignal(),
		peers:      newSignal(),
		subnet:     newSignal(),
		podRanges:  newSignal(),
		nodeStatus: newSignal(),
		volumes:    newSignal(),
		inventory:  newSignal(),
		devices:    newSignal(),
		hostPorts:  newSignal(),
	}
	name := cfg.Name
	log := cfg.Log
	ownChanged := raise(wake.nodeStatus, wake.mirrors, wake.subnet, wake.podRanges, wake.inventory)
	c := &cluster{
		API:      volume.NewAPI(api, name, cfg.data("volumes")),
		api:      api,
		node:     name,
		wake:     wake,
		log:      log,
		events:   recorder.New(api, name, log),
		pods:     client.NewCache[corev1.Pod](api, podsGVR, "spec.nodeName="+name, raise(wake.pods, wake.mirrors), log),
		own:      client.NewCache[corev1.Node](api, nodesGVR, "metadata.name="+name, ownChanged, log),
		nodes:    client.NewCache[corev1.Node](api, nodesGVR, "", wake.peers.raise, log),
		services: client.NewCache[corev1.Service](api, servicesGVR, "", func() {}, log),
		slices:   client.NewCache[discoveryv1.EndpointSlice](api, slicesGVR, "", func() {}, log),
		volumes:  client.NewCache[corev1.PersistentVolume](api, volumesGVR, localvolume.NodeField+"="+name, raise(wake.volumes, wake.inventory), log),
	}
	c.nodes.Query = url.Values{nodepeer.Parameter: {nodepeer.View}}
	c.slices.Query = c.nodes.Query
	c.transfers = &transfer.Service{API: api, Node: name, Dir: cfg.data("volumes"), PodsDir: cfg.paths.Pods(), HasNode: c.hasNode, Log: log}
	c.Admit = c.transfers.Admit // newHealth adds the check for a stopped volume
	c.feed = servicefeed.New(c.services.Synced(), c.slices.Synced(), c.nodes.Synced())
	allowed := dualstack.ValidPrefixes(cfg.AllowedExternalIPs...)
	c.services.Observe(func(old, now *corev1.Service) { c.feed.SetService(old, servicefeed.WithAllowedIPs(now, allowed)) })
	c.slices.Observe(func(old, now *discoveryv1.EndpointSlice) {
		if isOutside {
			now = nodenet.SeenFromOutside(now)
		}
		c.feed.SetSlice(old, now)
	})
	ifAcrossNAT := func(n *corev1.Node) *corev1.Node {
		if n != nil && n.Name != name && (isOutside || nodenet.IsOutside(n)) {
			return n
		}
		return nil
	}
	c.nodes.Observe(func(old, now *corev1.Node) { c.feed.SetDetour(ifAcrossNAT(old), ifAcrossNAT(now)) })
	return c
}

// start begins to watch the API and to write Events. It does not wait for the lists. No observer may be added afterwards.
func (c *cluster) start(t *tasks) {
	t.start(c.pods.Run)
	t.start(c.own.Run)
	t.start(c.nodes.Run)
	t.start(c.services.Run)
	t.start(c.slices.Run)
	t.start(c.volumes.Run)
	t.start(c.events.Run)
}

// ownNode returns the agent's Node from the cache, or nil.
func (c *cluster) ownNode() *corev1.Node { return c.own.Get("", c.node) }

// hasNode reports whether the cluster has a Node with this name. It waits until the Nodes are listed.
func (c *cluster) hasNode(ctx context.Context, name string) (bool, error) {
	if !client.AwaitAll(ctx, c.nodes.Synced()) {
		return false, ctx.Err()
	}
	return c.nodes.Get("", name) != nil, nil
}

// readNode reads the agent's Node from a server.
func (c *cluster) readNode(ctx context.Context) (*corev1.Node, error) {
	return node.Via(c.api).Get(ctx, c.node)
}

// readPod reads a pod from a server.
func (c *cluster) readPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	pod := &corev1.Pod{}
	return pod, c.api.Get(ctx, podsGVR, namespace, name, pod)
}

// namespaceUID reads a namespace's UID from a server.
func (c *cluster) namespaceUID(ctx context.Context, name string) (types.UID, error) {
	namespace := &corev1.Namespace{}
	err := c.api.Get(ctx, namespacesGVR, "", name, namespace)
	return namespace.UID, err
}

// Pods returns the pods that are bound to this node.
func (c *cluster) Pods() []*corev1.Pod { return c.pods.List() }

// Services returns the Services of one namespace.
func (c *cluster) Services(namespace string) []*corev1.Service {
	var services []*corev1.Service
	for _, s := range c.services.List() {
		if s.Namespace == namespace {
			services = append(services, s)
		}
	}
	return services
}

// RuntimeHandler reads the handler of a RuntimeClass from the API.
func (c *cluster) RuntimeHandler(ctx context.Context, class string) (string, error) {
	o := &nodev1.RuntimeClass{}
	err := c.api.Get(ctx, runtimeClassesGVR, "", class, o)
	return o.Handler, err
}

// CreatePod creates the mirror of a static pod.
func (c *cluster) CreatePod(ctx context.Context, pod *corev1.Pod) error {
	return c.api.Create(ctx, podsGVR, pod)
}

// UpdateStatus writes a pod's status.
func (c *cluster) UpdateStatus(ctx context.Context, pod *corev1.Pod) error {
	return c.api.Update(ctx, podsGVR, pod, "status")
}

// Finish deletes the API object of a pod that has terminated on this node. It is not an error if the pod is already gone.
func (c *cluster) Finish(ctx context.Context, pod *corev1.Pod) error {
	zero := int64(0)
	err := c.api.Delete(ctx, podsGVR, pod.Namespace, pod.Name, metav1.DeleteOptions{
		GracePeriodSeconds: &zero, Preconditions: &metav1.Preconditions{UID: &pod.UID}})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// Record queues an event about a pod. If the queue is full, the newest are dropped.
func (c *cluster) Record(pod *corev1.Pod, kind, reason, message string, cause problem.Reason) {
	c.events.RecordProblem(corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name,
		UID: pod.UID, ResourceVersion: pod.ResourceVersion}, kind, reason, message, cause)
}

// recordNode queues an event about the Node. kubectl looks for these events with the node's name as UID.
func (c *cluster) recordNode(kind, reason, message string) {
	c.events.Record(corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: c.node, UID: types.UID(c.node)}, kind, reason, message)
}

// warn queues a Warning about the Node.
func (c *cluster) warn(reason, message string) {
	c.recordNode(corev1.EventTypeWarning, reason, message)
}
