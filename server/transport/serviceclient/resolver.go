package serviceclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/relay"
)

// The reasons why a Service has no endpoint. A failed request wraps them.
var (
	ErrNoService   = errors.New("not found")
	ErrNoPort      = errors.New("no service port")
	ErrNoEndpoints = errors.New("no endpoints available")
)

// endpoint is one server of a target.
type endpoint struct {
	address string
	dial    func(context.Context) (net.Conn, error)
}

// direct is an endpoint that the server dials without an agent.
func direct(address string) endpoint {
	return endpoint{address, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
}

// resolver finds the endpoints of Services.
type resolver struct {
	view   func() fsm.View
	agents Agents
}

// endpoints returns at least one ready endpoint, or an error.
func (r resolver) endpoints(s Service) ([]endpoint, error) {
	v := r.view()
	o, ok := v.Get(fsm.Key{Resource: "services", Namespace: s.Namespace, Name: s.Name})
	if !ok {
		return nil, fmt.Errorf("service %q %w", s.Name, ErrNoService)
	}
	spec := &o.Value.(*corev1.Service).Spec
	if spec.Type == corev1.ServiceTypeExternalName {
		return []endpoint{direct(net.JoinHostPort(spec.ExternalName, strconv.Itoa(int(s.Port))))}, nil
	}
	i := slices.IndexFunc(spec.Ports, func(p corev1.ServicePort) bool { return p.Port == s.Port && p.Protocol == corev1.ProtocolTCP })
	if i < 0 {
		return nil, fmt.Errorf("%w %d found for service %q", ErrNoPort, s.Port, s.Name)
	}
	var out []endpoint
	for o := range v.ByIndex("endpointslices.discovery.k8s.io", kinds.ByService, s.Namespace+"/"+s.Name) {
		slice := o.Value.(*discoveryv1.EndpointSlice)
		for _, p := range slice.Ports {
			if p.Port != nil && ptr.Deref(p.Name, "") == spec.Ports[i].Name {
				out = append(out, r.ready(v, slice, strconv.Itoa(int(*p.Port)))...)
			}
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%w for service %q", ErrNoEndpoints, s.Name)
	}
	return out, nil
}

// ready returns the ready endpoints of a slice. An endpoint without a pod is a machine outside the cluster.
func (r resolver) ready(v fsm.View, slice *discoveryv1.EndpointSlice, port string) []endpoint {
	var out []endpoint
	for _, e := range slice.Endpoints {
		if !ptr.Deref(e.Conditions.Ready, true) || len(e.Addresses) == 0 {
			continue
		}
		address := net.JoinHostPort(e.Addresses[0], port)
		if e.TargetRef == nil || e.TargetRef.Kind != "Pod" {
			// An address that is malformed or is not global unicast is skipped.
			if ip, err := netip.ParseAddr(e.Addresses[0]); err == nil && ip.IsGlobalUnicast() {
				out = append(out, direct(address))
			}
			continue
		}
		o, ok := v.Get(fsm.Key{Resource: "pods", Namespace: slice.Namespace, Name: e.TargetRef.Name})
		if !ok {
			continue
		}
		if pod := o.Value.(*corev1.Pod); dualstack.PodHas(pod, e.Addresses[0]) {
			out = append(out, endpoint{address, func(ctx context.Context) (net.Conn, error) { return r.dialPod(ctx, pod, port) }})
		}
	}
	return out
}

func (r resolver) dialPod(ctx context.Context, pod *corev1.Pod, port string) (net.Conn, error) {
	node, ok := r.view().Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	if !ok {
		return nil, fmt.Errorf("node %q of pod %s does not exist", pod.Spec.NodeName, pod.Name)
	}
	base, transport, err := r.agents.Agent(node.Value.(*corev1.Node))
	if err != nil {
		return nil, err
	}
	conn, err := relay.DialPod(ctx, relay.Target{URL: base, Transport: transport}, pod.Namespace, pod.Name, port)
	if err != nil { // not wrapped: the agent's Status must not pass for an answer of the target
		return nil, fmt.Errorf("dial pod %s through node %s: %v", pod.Name, node.Name, err)
	}
	return conn, nil
}
