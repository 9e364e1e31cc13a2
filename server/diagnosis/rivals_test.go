package diagnosis_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/feed"
	siteingress "github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/diagnosis"
)

func onlyDefaultNamespace(_ string, key fsm.Key) bool { return key.Namespace == "default" }

// findingWith examines the object "mine", and returns the finding whose cause or next step contains the text.
func findingWith(t *testing.T, c *ct.Cluster, may func(string, fsm.Key) bool, resource, text string) holtapi.Finding {
	t.Helper()
	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now(), May: may}
	key := fsm.Key{Resource: resource, Namespace: "default", Name: "mine"}
	if resource == "nodes" {
		key.Namespace = ""
	}
	o, _ := x.View.Get(key)
	d := x.Examine(t.Context(), o)
	for _, f := range d.Findings {
		if strings.Contains(f.Cause, text) || strings.Contains(f.Next, text) {
			return f
		}
	}
	t.Fatalf("no finding contains %q: %+v", text, d.Findings)
	return holtapi.Finding{}
}

func TestAnIngressWhoseServiceHasNoPorts(t *testing.T) {
	c := ct.New(t)
	c.Create(ingress.NewClass(true), ingresstest.New("mine", "Prefix h.example/ web"))
	c.Put(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}})
	findingWith(t, c, nil, siteingress.Resource, "add the port to the Service, which has none")
}

func TestAnIngressShowsItsRivalOnlyToCallersWhoMayGetIt(t *testing.T) {
	for rule, cause := range map[string]string{
		"Prefix h.example/ a": "belongs to the older ",
		"Prefix /shop a":      "is served by the older ",
	} {
		c := ct.New(t)
		c.Create(ingress.NewClass(true))
		older := ingresstest.New("rival", rule)
		older.Namespace = "other"
		older.CreationTimestamp = metav1.Unix(1, 0)
		mine := ingresstest.New("mine", rule)
		mine.CreationTimestamp = metav1.Unix(2, 0)
		c.Put(older)
		c.Put(mine)
		findingWith(t, c, nil, siteingress.Resource, cause+"Ingress other/rival")
		findingWith(t, c, onlyDefaultNamespace, siteingress.Resource, cause+"Ingress of another namespace")
	}
}

func TestAnIngressThatLostItsHostIsNotDescribedAsServed(t *testing.T) {
	c := ct.New(t)
	c.Create(ingress.NewClass(true))
	n := ct.Node("a", 10, time.Now())
	n.Annotations = map[string]string{feed.ReportAnnotation: `{"ports":[80]}`}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}
	c.Put(n)
	namespaces := []string{"older", "newer"}
	for i, namespace := range namespaces {
		in := ingresstest.New(namespace+"/site", "Prefix h.example/ a")
		in.CreationTimestamp = metav1.Unix(int64(i+1), 0)
		c.Put(in)
	}
	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
	for namespace, want := range map[string]string{"older": "served on port 80", "newer": "conflicts with an older object"} {
		o, _ := x.View.Get(fsm.Key{Resource: siteingress.Resource, Namespace: namespace, Name: "site"})
		d := x.Examine(t.Context(), o)
		if !strings.HasPrefix(d.State, want) {
			t.Errorf("the state of the %s Ingress is %q, want %q", namespace, d.State, want)
		}
	}
}

func TestAStoredConditionShowsItsRivalOnlyToCallersWhoMayGetIt(t *testing.T) {
	c := ct.New(t)
	svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}}
	svc.Spec.Type = corev1.ServiceTypeLoadBalancer
	svc.Status.Conditions = []metav1.Condition{{Type: loadbalancer.Condition, Status: metav1.ConditionFalse, Reason: "PortInUse",
		Message: "Port 80/TCP on the nodes belongs to Service other/rival. Choose another port."}}
	c.Put(svc)
	findingWith(t, c, nil, "services", "belongs to Service other/rival.")
	findingWith(t, c, onlyDefaultNamespace, "services", "belongs to Service of another namespace.")
}

func TestANodesReportShowsItsRivalOnlyToCallersWhoMayGetIt(t *testing.T) {
	c := ct.New(t)
	c.Create(ingress.NewClass(true), ingresstest.New("mine", "Prefix h.example/ a"))
	n := ct.Node("mine", 10, time.Now())
	n.Annotations = map[string]string{feed.ReportAnnotation: `{"blocked":{"80":"the Service other/rival has the port"}}`}
	c.Put(n)
	findingWith(t, c, nil, siteingress.Resource, "the Service other/rival has the port")
	findingWith(t, c, onlyDefaultNamespace, siteingress.Resource, "the Service of another namespace has the port")
	findingWith(t, c, onlyDefaultNamespace, "nodes", "the Service of another namespace has the port")
}

func TestAServiceThatTheIngressItselfRefersToIsNotHidden(t *testing.T) {
	c := ct.New(t)
	c.Create(ingress.NewClass(true), ingresstest.New("mine", "Prefix h.example/ a", "auth-url: http://login.other.svc/check"))
	findingWith(t, c, onlyDefaultNamespace, siteingress.Resource, "Service other/login")
}

func TestAColonInAPathStaysInTheCause(t *testing.T) {
	c := ct.New(t)
	in := ingresstest.New("mine", "ImplementationSpecific h.example/a a", "use-regex: true")
	in.Spec.Rules[0].HTTP.Paths[0].Path = "/a: b/("
	c.Create(ingress.NewClass(true), in)
	f := findingWith(t, c, nil, siteingress.Resource, "valid RE2")
	if !strings.HasSuffix(f.Cause, "return 503") || !strings.HasPrefix(f.Next, "rewrite") {
		t.Errorf("cause %q, next step %q", f.Cause, f.Next)
	}
}
