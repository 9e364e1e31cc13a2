package consoletest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/endpointslice"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/sites"
	"github.com/holt-project/holt/server/sites/gatewayapi"
)

// Admin may do everything. Tenant has only the rights that Grant gives.
var (
	Admin  = auth.User{Name: "admin", Trusted: true}
	Tenant = auth.User{Name: "tenant"}
)

// ViewResources are the resources of the role view that the screens read.
var ViewResources = []string{"pods", "deployments", "replicasets", "statefulsets", "controllerrevisions", "services", "endpointslices",
	"ingresses", "networkpolicies", "persistentvolumeclaims", "events"}

// Cluster has the namespaces default and foreign, and the node n1, which serves sites.
type Cluster struct {
	*controllertest.Cluster
	Authz       auth.Rules
	Sites       sites.Sites
	Agent       *controllertest.Kubelet
	Controllers []*controllertest.Loop

	t testing.TB
}

// New creates a cluster.
func New(t testing.TB) *Cluster {
	c := &Cluster{Cluster: controllertest.New(t), t: t}
	c.Authz = auth.NewAuthorizer(c.Store.View, rbac.New(c.Store.View))
	c.Agent = c.Kubelet("n1")
	c.Sites.Gateways = gateway.Config{Kinds: c.Kinds, Reader: new(gateway.Reader)}
	c.Controllers = c.Loops(deployment.New(), replicaset.New(), statefulset.New(), endpointslice.New())
	c.Add("namespaces", "/foreign", "")
	c.Add(ingress.ClassResource, "/holt", "spec: {controller: "+ingress.Controller+"}")
	c.AddNode("n1")
	return c
}

// AddNode adds a ready node.
func (c *Cluster) AddNode(name string) {
	c.Put(c.Object("nodes", "/"+name, `metadata: {uid: `+name+`, annotations: {holt.dev/sites: '{"ports":[80,443]}'}}, status: {
		addresses: [{type: InternalIP, address: 192.0.2.1}], allocatable: {cpu: 64, memory: 64Gi, pods: 250}, conditions: [{type: Ready, status: "True"}]}`))
}

// AddGatewayAPI adds the Gateway API CRDs and their controller.
func (c *Cluster) AddGatewayAPI() {
	c.Kinds.Extend(customresources.NewCatalog(c.Store, nil).Kinds)
	ops, err := gatewayapi.Bundle().CreateOps(c.Kinds, time.Now())
	testkit.Must(c.t, err)
	_, err = c.Propose(c.t.Context(), ops)
	testkit.Must(c.t, err)
	c.Controllers = append(c.Controllers, c.Loop(gateway.New(c.Sites.Gateways)))
}

// Object decodes fields in YAML's flow style. The path is NAMESPACE/NAME.
func (c *Cluster) Object(resource, path, fields string) fsm.Value {
	c.t.Helper()
	kind := c.Kinds.ByStore(resource)
	obj := kind.New()
	testkit.Must(c.t, yaml.UnmarshalStrict([]byte("{"+fields+"}"), obj))
	namespace, name, _ := strings.Cut(path, "/")
	obj.GetObjectKind().SetGroupVersionKind(kind.GVK)
	obj.SetNamespace(namespace)
	obj.SetName(name)
	return obj
}

// Add creates an Object.
func (c *Cluster) Add(resource, path, fields string) {
	c.t.Helper()
	change := controllers.Change{Verb: controllers.Create, Resource: resource, Object: c.Object(resource, path, fields)}
	testkit.Must(c.t, c.Writer.Write(c.t.Context(), "test", []controllers.Change{change})[0])
}

// Workload returns the fields of a Deployment or a StatefulSet with the label app=NAME.
func Workload(name string, replicas int) string {
	return fmt.Sprintf(`spec: {replicas: %d, selector: {matchLabels: {app: %s}}, template: {metadata: {labels: {app: %[2]s}},
		spec: {containers: [{name: main, image: "shop:1", resources: {requests: {cpu: 100m}, limits: {memory: 64Mi}}}]}}}`, replicas, name)
}

// AddApp adds a Deployment, a Service and an Ingress of one name. The host is NAME.test.
func (c *Cluster) AddApp(path string, replicas int) {
	_, name, _ := strings.Cut(path, "/")
	c.Add("deployments.apps", path, Workload(name, replicas))
	c.Add("services", path, `spec: {selector: {app: `+name+`}, ipFamilies: [IPv4], ports: [{port: 80}]}`)
	c.AddIngress(path, name+".test", name)
}

// AddIngress adds an Ingress with one path.
func (c *Cluster) AddIngress(path, host, service string) {
	c.Add(ingress.Resource, path, `spec: {ingressClassName: holt, rules: [{host: `+host+`,
		http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: `+service+`, port: {number: 80}}}}]}}]}`)
}

// Grant replaces the resources that Tenant may read in the namespace default.
func (c *Cluster) Grant(resources ...string) {
	c.Put(c.Object("roles."+rbacv1.GroupName, "default/tenant", `rules: [{apiGroups: ["*"], verbs: [get, list], resources: [`+strings.Join(resources, ",")+`]}]`))
	c.Put(c.Object("rolebindings."+rbacv1.GroupName, "default/tenant", `roleRef: {kind: Role, name: tenant}, subjects: [{kind: User, name: tenant}]`))
}

// Run lets the controllers and the agent work until nothing changes.
func (c *Cluster) Run() { c.Settle(c.Agent, c.Controllers...) }

// SetImage starts a rollout of a Deployment in the namespace default.
func (c *Cluster) SetImage(name, image string) {
	controllertest.Edit(c.Cluster, name, func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = image })
}

// Crash lets the last pod of a namespace run out of memory, and returns it.
func (c *Cluster) Crash(namespace string) *corev1.Pod {
	all := slices.Collect(c.Store.View().List("pods", namespace))
	pod := all[len(all)-1].Value.(*corev1.Pod).DeepCopy()
	controllertest.SetReady(pod, false, time.Now())
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", RestartCount: 2,
		State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}}}}
	c.Put(pod)
	c.Settle(nil, c.Controllers...)
	return pod
}

// Equal compares two values as JSON.
func Equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	a, errGot := json.Marshal(got)
	b, errWant := json.Marshal(want)
	testkit.Must(t, errors.Join(errGot, errWant))
	if !bytes.Equal(a, b) {
		t.Errorf("%s:\n got %s\nwant %s", what, a, b)
	}
}
