package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/transport/relay"
)

// connects relays streaming connections to containers, pods, services and nodes. Every server does this itself, because every
// server can reach every agent.
type connects struct {
	store    *storage.Store
	agents   AgentDialer // if nil, every request fails
	authz    Authorizer
	admitter admitter
	logs     *podLogs
	out      *responder
	timeout  requestTimeout // for finding the node; the stream itself has no timeout
}

// serve answers a request for a subresource that streams.
func (c *connects) serve(w http.ResponseWriter, r *request) {
	if !proxies(r) && !slices.Contains(r.sub.Connect, r.info.Verb) {
		c.out.fail(w, r.http, errMethod(r.resource(), r.info.Verb))
		return
	}
	serve := map[string]func(http.ResponseWriter, *request) error{
		"pods/log": c.logs.pass, "pods/exec": c.command, "pods/attach": c.command, "pods/portforward": c.forward,
		"pods/proxy": c.proxyPod, "services/proxy": c.proxyService, "nodes/proxy": c.proxyNode,
	}[r.kind.Resource+"/"+r.info.Subresource]
	if serve == nil {
		c.out.fail(w, r.http, errNoRoute())
		return
	}
	if err := c.admitter.admitConnection(r, c.timeout); err != nil {
		c.out.fail(w, r.http, err)
		return
	}
	if err := serve(w, r); err != nil {
		c.out.fail(w, r.http, err)
	}
}

// mayCreate checks that a client which opens a stream with GET, as WebSockets do, also has permission to create.
func (c *connects) mayCreate(r *request) error {
	if r.info.Verb == "create" {
		return nil
	}
	a := r.info.attributes(r.user)
	a.Verb = "create"
	if ok, reason := c.authz.Authorize(r.http.Context(), a); !ok {
		return errForbidden(a, reason)
	}
	return nil
}

// command relays exec and attach to the pod's agent.
func (c *connects) command(w http.ResponseWriter, r *request) error {
	if err := c.mayCreate(r); err != nil {
		return err
	}
	pod, agent, err := c.podAndAgent(r, r.info.Name)
	if err != nil {
		return err
	}
	container, err := logContainer(pod, r.query.Get("container"))
	if err != nil {
		return err
	}
	agent.URL = agent.URL.JoinPath(r.info.Subresource, pod.Namespace, pod.Name, container)
	agent.URL.RawQuery = commandQuery(r).Encode()
	// From here on, the relay sends any error to the client itself, through c.out.fail.
	relay.Upgrade(w, r.http, agent, c.out.fail)
	return nil
}

// commandQuery translates the options of exec and attach into the kubelet's query parameters, which agents understand.
func commandQuery(r *request) url.Values {
	out := url.Values{}
	for option, parameter := range map[string]string{"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"} {
		if isTrue(r.query, option) {
			out.Set(parameter, "1")
		}
	}
	if out.Has("tty") {
		out.Del("error") // a terminal has one output
	}
	if r.info.Subresource == "exec" {
		out["command"] = r.query["command"]
	}
	return out
}

// forward relays port-forward to the pod's agent.
func (c *connects) forward(w http.ResponseWriter, r *request) error {
	if err := c.mayCreate(r); err != nil {
		return err
	}
	pod, agent, err := c.podAndAgent(r, r.info.Name)
	if err != nil {
		return err
	}
	agent.URL = agent.URL.JoinPath("portForward", pod.Namespace, pod.Name)
	query := url.Values{}
	if ports := r.query["ports"]; len(ports) > 0 {
		query["port"] = ports
	}
	agent.URL.RawQuery = query.Encode()
	// From here on, the relay sends any error to the client itself, through c.out.fail.
	relay.Upgrade(w, r.http, agent, c.out.fail)
	return nil
}

// freshView returns a view that includes every write committed before the call.
func (c *connects) freshView(r *request) (fsm.View, error) {
	ctx, cancel := context.WithTimeout(r.http.Context(), time.Duration(c.timeout))
	defer cancel()
	if err := c.store.Linearize(ctx); err != nil {
		return fsm.View{}, err
	}
	return c.store.View(), nil
}

// podAndAgent finds a pod of the request's namespace, and the agent of its node.
func (c *connects) podAndAgent(r *request, name string) (*corev1.Pod, relay.Target, error) {
	v, err := c.freshView(r)
	if err != nil {
		return nil, relay.Target{}, err
	}
	pod, err := stored[*corev1.Pod](v, fsm.Key{Resource: "pods", Namespace: r.info.Namespace, Name: name})
	if err != nil {
		return nil, relay.Target{}, err
	}
	agent, err := c.agentOf(v, pod)
	return pod, agent, err
}

// agentOf returns the agent of a pod's node.
func (c *connects) agentOf(v fsm.View, pod *corev1.Pod) (relay.Target, error) {
	if pod.Spec.NodeName == "" {
		return relay.Target{}, badRequest("pod %s does not have a host assigned", pod.Name)
	}
	node, err := stored[*corev1.Node](v, fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	if err != nil {
		return relay.Target{}, err
	}
	return c.agent(node)
}

func (c *connects) agent(node *corev1.Node) (relay.Target, error) {
	if c.agents == nil {
		return relay.Target{}, apierrors.NewServiceUnavailable("this server cannot reach agents")
	}
	base, transport, err := c.agents.Agent(node)
	if err != nil {
		return relay.Target{}, apierrors.NewServiceUnavailable(fmt.Sprintf("node %s cannot be reached: %v", node.Name, err))
	}
	return relay.Target{URL: base, Transport: transport}, nil
}

// stored returns the object at key as a T, or a NotFound error.
func stored[T fsm.Value](v fsm.View, key fsm.Key) (T, error) {
	var none T
	o, ok := v.Get(key)
	if !ok {
		return none, apierrors.NewNotFound(corev1.Resource(key.Resource), key.Name)
	}
	value, ok := o.Value.(T)
	if !ok {
		return none, apierrors.NewInternalError(fmt.Errorf("%s are not registered as %T", key.Resource, none))
	}
	return value, nil
}
