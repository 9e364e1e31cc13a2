package api

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/relay"
)

// proxyPod passes a request on to a port of a pod: [https:]NAME[:PORT].
func (c *connects) proxyPod(w http.ResponseWriter, r *request) error {
	scheme, name, port, ok := utilnet.SplitSchemeNamePort(r.info.Name)
	if !ok {
		return badRequest("invalid pod request %q", r.info.Name)
	}
	pod, agent, err := c.podAndAgent(r, name)
	if err != nil {
		return err
	}
	if port == "" {
		port = firstPort(pod)
	}
	return c.proxyTo(w, r, agent, pod, scheme, port)
}

// firstPort returns the first port that the pod's containers declare, or "" if there is none.
func firstPort(pod *corev1.Pod) string {
	for _, container := range pod.Spec.Containers {
		if len(container.Ports) > 0 {
			return strconv.Itoa(int(container.Ports[0].ContainerPort))
		}
	}
	return ""
}

// proxyTo passes a request on to a port of a pod. An empty port means the scheme's default port.
func (c *connects) proxyTo(w http.ResponseWriter, r *request, agent relay.Target, pod *corev1.Pod, scheme, port string) error {
	ip, err := netip.ParseAddr(pod.Status.PodIP)
	if err != nil || !ip.IsGlobalUnicast() {
		return badRequest("address not allowed")
	}
	host := ip.String()
	if ip.Is6() {
		host = "[" + host + "]"
	}
	if port != "" {
		host = net.JoinHostPort(ip.String(), port)
	}
	to := relay.Target{URL: &url.URL{Scheme: scheme, Host: host, Path: r.info.proxyPath()},
		Transport: relay.Through(agent, pod.Namespace, pod.Name)}
	if to.URL.Scheme == "" {
		to.URL.Scheme = "http"
	}
	// From here on, the relay sends any error to the client itself, through c.out.fail.
	relay.Proxy(w, r.http, to, nil, c.out.fail)
	return nil
}

// proxyService passes a request on to a ready pod of a service: [https:]NAME[:PORT], where PORT is a name or a number.
func (c *connects) proxyService(w http.ResponseWriter, r *request) error {
	scheme, name, port, ok := utilnet.SplitSchemeNamePort(r.info.Name)
	if !ok {
		return badRequest("invalid service request %q", r.info.Name)
	}
	v, err := c.freshView(r)
	if err != nil {
		return err
	}
	if port, err = portName(v, r.info.Namespace, name, port); err != nil {
		return err
	}
	var candidates []endpoint
	for o := range v.List("endpointslices.discovery.k8s.io", r.info.Namespace) {
		slice, ok := o.Value.(*discoveryv1.EndpointSlice)
		if ok && slice.Labels[discoveryv1.LabelServiceName] == name {
			candidates = append(candidates, endpoints(v, slice, port)...)
		}
	}
	if len(candidates) == 0 {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("no endpoints available for service %q", name))
	}
	chosen := candidates[rand.IntN(len(candidates))]
	agent, err := c.agentOf(v, chosen.pod)
	if err != nil {
		return err
	}
	return c.proxyTo(w, r, agent, chosen.pod, scheme, strconv.Itoa(int(chosen.port)))
}

// portName translates a Service's port number to the port's name, because EndpointSlices identify ports by name. A port that
// is not a number is already a name, and is returned unchanged.
func portName(v fsm.View, namespace, name, port string) (string, error) {
	number, err := strconv.ParseInt(port, 10, 32)
	if err != nil {
		return port, nil
	}
	service, err := stored[*corev1.Service](v, fsm.Key{Resource: "services", Namespace: namespace, Name: name})
	if err != nil {
		return "", err
	}
	for _, p := range service.Spec.Ports {
		if int64(p.Port) == number {
			return p.Name, nil
		}
	}
	return "", apierrors.NewServiceUnavailable(fmt.Sprintf("no service port %d found for service %q", number, name))
}

// endpoint is a pod of a service, and the pod's port.
type endpoint struct {
	pod  *corev1.Pod
	port int32
}

// endpoints returns the slice's endpoints that are ready pods. Users can write slices, and must not steer the proxy to other
// addresses.
func endpoints(v fsm.View, slice *discoveryv1.EndpointSlice, port string) []endpoint {
	var out []endpoint
	for _, p := range slice.Ports {
		nameMatches := port == "" || (p.Name != nil && *p.Name == port)
		if p.Port == nil || !nameMatches {
			continue
		}
		for i := range slice.Endpoints {
			if pod := readyPod(v, slice.Namespace, &slice.Endpoints[i]); pod != nil {
				out = append(out, endpoint{pod: pod, port: *p.Port})
			}
		}
	}
	return out
}

// readyPod returns the pod behind an endpoint if the endpoint is ready and its address is the pod's. Otherwise it returns
// nil.
func readyPod(v fsm.View, namespace string, e *discoveryv1.Endpoint) *corev1.Pod {
	ref := e.TargetRef
	ready := e.Conditions.Ready == nil || *e.Conditions.Ready
	if !ready || ref == nil || ref.Kind != "Pod" || ref.Namespace != namespace {
		return nil
	}
	// The lookup fails if the pod no longer exists.
	pod, err := stored[*corev1.Pod](v, fsm.Key{Resource: "pods", Namespace: namespace, Name: ref.Name})
	if err != nil || len(e.Addresses) == 0 || !dualstack.PodHas(pod, e.Addresses[0]) {
		return nil
	}
	return pod
}

// proxyNode passes a request on to a node's agent, as Kubernetes does to kubelets. Once the relay has started, it sends any
// error to the client itself, and proxyNode returns nil.
func (c *connects) proxyNode(w http.ResponseWriter, r *request) error {
	scheme, name, port, ok := utilnet.SplitSchemeNamePort(r.info.Name)
	if !ok {
		return badRequest("invalid node request %q", r.info.Name)
	}
	v, err := c.freshView(r)
	if err != nil {
		return err
	}
	node, err := stored[*corev1.Node](v, fsm.Key{Resource: "nodes", Name: name})
	if err != nil {
		return err
	}
	to, err := c.agent(node)
	if err != nil {
		return err
	}
	if port != "" && (port != to.URL.Port() || scheme == "http") {
		return badRequest("node %s can only be proxied on its agent's HTTPS port, %s", name, to.URL.Port())
	}
	to.URL = to.URL.JoinPath(r.info.proxyPath())
	// JoinPath has decoded the path once more, so check what the agent will get instead of what the client has sent.
	if r.info.Verb == "get" && !onlyReadsNode(to.URL.Path) {
		if err := c.mayCreate(r); err != nil {
			return err
		}
	}
	// The request goes out with this server's certificate, and a Node's status can name a server's port. That server must
	// not run a client's request with a server's rights.
	relay.Proxy(w, r.http, to, http.Header{forward.HeaderUser: {auth.Anonymous}}, c.out.fail)
	return nil
}

// nodeReadRoots are the first segments of the paths on an agent's port that the verb get is enough for. An agent also
// answers a GET by exporting a volume, running a command or opening a tunnel, so all other paths need create as well.
var nodeReadRoots = []string{"", "healthz", "metrics", "stats", "configz", "pods", "runningpods", "logs", "containerLogs"}

// onlyReadsNode reports whether a path on an agent's port serves nothing but the node's state, metrics or logs.
func onlyReadsNode(path string) bool {
	segments := strings.Split(strings.TrimLeft(path, "/"), "/")
	return slices.Contains(nodeReadRoots, segments[0]) && !slices.Contains(segments, "..")
}

// proxyPath returns the path for the proxy's target. It is empty or begins with a slash.
func (i RequestInfo) proxyPath() string {
	_, rest, _ := strings.Cut(i.Path, "/"+i.Resource+"/"+i.Name+"/"+i.Subresource)
	return rest
}
