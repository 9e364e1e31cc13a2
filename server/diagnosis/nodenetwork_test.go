package diagnosis_test

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
)

func TestAReadyNodeWithABrokenNetworkIsAnError(t *testing.T) {
	for text, condition := range map[string]corev1.NodeCondition{
		"has no tunnel to the leader":   {Type: nodenet.GossipUnavailable, Reason: nodenet.NoTunnel},
		"cannot reach any server's API": {Type: nodenet.APIUnreachable},
		"set --mtu to":                  {Type: nodenet.PodsUnreachable, Reason: string(nodenet.SmallPathMTU), Message: "large packets are lost"},
		"add a node with a public":      {Type: nodenet.PodsUnreachable, Reason: string(nodenet.NoRelay), Message: "there is no relay"},
	} {
		condition.Status = corev1.ConditionTrue
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "mine"}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}, condition}
		c := ct.New(t)
		c.Put(node)
		if f := findingWith(t, c, nil, "nodes", text); f.Severity != holtapi.SeverityError {
			t.Errorf("%s: %+v", text, f)
		}
	}
}

func TestANodeWithoutTheAPIHasNoCurrentPathReport(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "mine"}}
	for _, kind := range []corev1.NodeConditionType{corev1.NodeReady, nodenet.PodsUnreachable, nodenet.APIUnreachable} {
		node.Status.Conditions = append(node.Status.Conditions, corev1.NodeCondition{Type: kind, Status: corev1.ConditionTrue, Message: "outdated"})
	}
	c := ct.New(t)
	c.Put(node)
	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
	o, _ := x.View.Get(fsm.Key{Resource: "nodes", Name: "mine"})
	findings := x.Examine(t.Context(), o).Findings
	if len(findings) == 0 || slices.ContainsFunc(findings, func(f holtapi.Finding) bool { return f.Cause == "outdated" }) {
		t.Errorf("the findings are %+v", findings)
	}
}

// serviceAtHome has one ready endpoint on a node behind NAT.
func serviceAtHome(t *testing.T, change func(*corev1.Service)) *ct.Cluster {
	c := ct.New(t)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "home", Annotations: map[string]string{nodenet.OutsideAnnotation: "true"}}}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.168.1.10"}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	c.Put(node)
	svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}}
	svc.Spec.ClusterIP = "10.43.0.9"
	svc.Spec.ClusterIPs = []string{svc.Spec.ClusterIP}
	svc.Spec.Ports = []corev1.ServicePort{{Port: 80, Protocol: corev1.ProtocolTCP}}
	change(svc)
	c.Put(svc)
	c.Put(&discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: "default", Name: "mine", Labels: map[string]string{discoveryv1.LabelServiceName: "mine"}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Name: new(""), Port: new(int32(80)), Protocol: new(corev1.ProtocolTCP)}},
		Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{"10.42.1.2"}, NodeName: new("home")}},
	})
	return c
}

func TestALocalLoadBalancerWithPodsOnlyBehindNATIsAnError(t *testing.T) {
	for published, wantErrors := range map[string]int{"198.51.100.1": 1, "192.168.1.10": 0} {
		c := serviceAtHome(t, func(svc *corev1.Service) {
			svc.Spec.Type = corev1.ServiceTypeLoadBalancer
			svc.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
			ingress := []corev1.LoadBalancerIngress{{IP: published, Ports: []corev1.PortStatus{{Port: 80, Protocol: corev1.ProtocolTCP}}}}
			svc.Status.LoadBalancer.Ingress = ingress
			svc.Status.Conditions = []metav1.Condition{{Type: loadbalancer.Condition, Status: metav1.ConditionTrue, Message: loadbalancer.Message("", ingress)}}
		})
		x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
		o, _ := x.View.Get(fsm.Key{Resource: "services", Namespace: "default", Name: "mine"})
		failures := slices.DeleteFunc(x.Examine(t.Context(), o).Findings, func(f holtapi.Finding) bool { return f.Severity != holtapi.SeverityError })
		if len(failures) != wantErrors {
			t.Errorf("at %s: %+v", published, failures)
		}
	}
}
