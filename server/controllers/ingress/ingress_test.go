package ingress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const listening = `{"ports":[80,443]}`

func node(number int, report string) *corev1.Node {
	n := ct.Node(fmt.Sprint("n", number), 10, time.Now())
	n.Annotations = map[string]string{feed.ReportAnnotation: report}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("192.0.2.", number)}}
	return n
}

func nginxClass(isDefault bool) *networkingv1.IngressClass {
	c := NewClass(isDefault)
	c.Name = "nginx"
	c.Spec.Controller = "k8s.io/ingress-nginx"
	return c
}

func TestAnotherControllerKeepsItsIngresses(t *testing.T) {
	for name, classes := range map[string][]fsm.Value{
		"without classes": nil, "with its class": {nginxClass(false)}, "with two defaults": {nginxClass(true), NewClass(true)},
	} {
		c := ct.New(t)
		c.Create(append(classes, ingresstest.New("i", "default a"))...)
		c.Put(node(1, listening))
		ct.EditStatus(c, "i", func(in *networkingv1.Ingress) {
			in.Status.LoadBalancer.Ingress = []networkingv1.IngressLoadBalancerIngress{{IP: "198.51.100.1"}}
		})
		c.Settle(nil, c.Loop(New()))
		ct.Get[*networkingv1.IngressClass](c, ingress.Class)
		if _, claimed := oldestClaim(c.Store.View(), 80); claimed || !hasAddresses(ct.Get[*networkingv1.Ingress](c, "i"), []string{"198.51.100.1"}) {
			t.Errorf("%s: the Ingress or its port is taken", name)
		}
	}
}

func TestStatus(t *testing.T) {
	c := ct.New(t)
	loop := c.Loop(New())
	c.Settle(nil, loop)
	expect := func(name string, want ...string) {
		t.Helper()
		c.Settle(nil, loop)
		if in := ct.Get[*networkingv1.Ingress](c, name); !hasAddresses(in, want) {
			t.Errorf("%s has %v, want %v", name, in.Status.LoadBalancer.Ingress, want)
		}
	}
	for i, report := range []string{listening, `{"ports":[80]}`, `{"ports":[80,443],"leaving":true}`, "", "{"} {
		c.Put(node(i+1, report))
	}
	c.Create(ingresstest.New("plain", "default a"), ingresstest.New("secure", "Prefix h/ a", "tls s h", "limit-rate: 1"))
	expect("plain", "192.0.2.1", "192.0.2.2")
	expect("secure", "192.0.2.1")
	ct.Edit(c, "n1", func(n *corev1.Node) { n.Spec.Unschedulable = true })
	expect("plain", "192.0.2.2")
	expect("secure", "192.0.2.1", "192.0.2.3") // only leaving nodes are left
	ct.EditStatus(c, "n3", func(n *corev1.Node) { n.Status.Conditions = nil })
	expect("secure", "192.0.2.1")
	ct.Edit(c, "plain", func(in *networkingv1.Ingress) { in.Spec.IngressClassName = ptr.To("nginx") })
	expect("plain")
	c.Idle(loop)
	if events := ct.List[*corev1.Event](c); len(events) != 1 || events[0].Count > 1 || !strings.Contains(events[0].Message, "limit-rate") {
		t.Errorf("%v", events)
	}

	loop = c.Loop(NewRemoval())
	expect("secure")
	if _, found := ct.Find[*networkingv1.IngressClass](c, ingress.Class); found {
		t.Error("the class is left")
	}
}

// Each step follows the advice of the step before.
func TestExplain(t *testing.T) {
	c := ct.New(t)
	now := time.Now()
	expect := func(wants ...string) {
		t.Helper()
		v := c.Store.View()
		o, _ := v.Get(fsm.Key{Resource: ingress.Resource, Namespace: "default", Name: "i"})
		got := NewExaminer(v).Explain(o.Value.(*networkingv1.Ingress), now).Findings
		if len(got) != len(wants) {
			t.Fatalf("%v, want %q", got, wants)
		}
		for i, want := range wants {
			if !strings.Contains(got[i].Cause+": "+got[i].Next, want) {
				t.Errorf("%v, want %q", got[i], want)
			}
		}
	}
	annotate := func(annotations map[string]string) {
		ct.Edit(c, "i", func(in *networkingv1.Ingress) { in.Annotations = annotations })
	}
	c.Create(ingresstest.New("i", "Prefix h.example/ a", "tls s h.example", "limit-rate: 1"))
	expect("has no class")
	c.Create(NewClass(true))
	expect("limit-rate", "no ready node", "Secret s does not exist")

	c.Put(node(1, `{"ports":[80],"blocked":{"443":"another program"}}`))
	annotate(map[string]string{acmestate.ConditionsAnnotation: `{"s":{"status":"False","message":"the CA refuses"}}`})
	expect("port 443 is blocked on the node n1: another program", "the CA refuses")

	annotate(map[string]string{"cert-manager.io/cluster-issuer": "ca"})
	expect("is blocked", "the annotation cert-manager.io/cluster-issuer")

	annotate(nil)
	ct.Edit(c, "n1", func(n *corev1.Node) { n.Annotations[feed.ReportAnnotation] = listening })
	c.Create(ingresstest.Certificate(t, "s", "g.example"))
	expect("is not valid for h.example")

	ct.Edit(c, "s", func(s *corev1.Secret) { s.Data = ingresstest.Certificate(t, "s", "h.example").Data })
	expect()

	annotate(map[string]string{"nginx.ingress.kubernetes.io/default-backend": "errors"})
	expect("the Service errors, which serves the error pages, does not exist")
	c.Put(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "errors"}})
	expect()

	now = now.Add(48 * time.Hour)
	expect("expired")
}

func TestABackendBehindAFixedAnswerIsNotExamined(t *testing.T) {
	for snippet, backends := range map[string]int{"return 204;": 0, "if ($arg_a) { return 204; }": 1} {
		c := ct.New(t)
		c.Create(NewClass(true))
		c.Create(ingresstest.New("i", "Prefix h.example/ a", "configuration-snippet: "+snippet))
		in := ct.Get[*networkingv1.Ingress](c, "i")
		if got := NewExaminer(c.Store.View()).Explain(in, time.Now()).Backends; len(got) != backends {
			t.Errorf("%s: %v", snippet, got)
		}
	}
}

func TestExplainACanary(t *testing.T) {
	c := ct.New(t)
	c.Create(NewClass(true))
	c.Create(ingresstest.New("main", "Prefix h.example/ a"))
	c.Create(ingresstest.New("trial", "Prefix h.example/ b", "canary: true", "canary-weight: 10"))
	v := c.Store.View()
	o, _ := v.Get(fsm.Key{Resource: ingress.Resource, Namespace: "default", Name: "trial"})
	if got := NewExaminer(v).Explain(o.Value.(*networkingv1.Ingress), time.Now()).Backends; len(got) != 1 || got[0].Service != "b" {
		t.Error(got)
	}
}

func TestARefusedHostGetsAnEventAndAnExplanation(t *testing.T) {
	c := ct.New(t)
	loop := c.Loop(New())
	c.Create(NewClass(true), ingresstest.New("i", "Prefix h.example/ nas"), ingresstest.New("bystander", "Prefix g.example/ a"))
	c.Put(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "nas"},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "nas.lan"}})
	c.Settle(nil, loop)
	for number := range 2 {
		c.Put(node(number, `{"ports":[80],"external":{"refused":[`+
			`{"namespace":"default","kind":"ExternalName","host":"nas.lan","port":80,"address":"192.168.1.5","private":true}]}}`))
		c.Settle(nil, loop)
	}
	const want = "the ExternalName nas.lan:80 is refused, because 192.168.1.5 is a private address: " +
		"an administrator can list it under private-backends in the ConfigMap kube-system/holt-sites"
	if e := ct.List[*corev1.Event](c); len(e) != 1 || e[0].Count > 1 || e[0].InvolvedObject.Name != "i" || e[0].Message != want {
		t.Errorf("%v", e)
	}
	v := c.Store.View()
	o, _ := v.Get(fsm.Key{Resource: ingress.Resource, Namespace: "default", Name: "i"})
	if got := NewExaminer(v).Explain(o.Value.(*networkingv1.Ingress), time.Now()).Findings; len(got) != 1 || got[0].Cause+": "+got[0].Next != want {
		t.Error(got)
	}
}
