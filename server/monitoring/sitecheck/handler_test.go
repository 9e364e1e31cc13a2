package sitecheck_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/collector"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/sitecheck"
)

var root = nodestats.Target{Kind: "Ingress", Name: "web", Path: "/"}

// sites has one path, which fails Holt's requests and one of three visitors.
type sites struct {
	delay   time.Duration
	failure error
	skipped atomic.Value
	round   collector.TrafficRound
}

func (s *sites) CurrentTraffic(context.Context, string) collector.TrafficRound { return s.round }

func (s *sites) CountVisitors(_ context.Context, _ string, window time.Duration) map[nodestats.Target]nodestats.Traffic {
	time.Sleep(window)
	return map[nodestats.Target]nodestats.Traffic{root: {Total: 3, Failed: 1, Outcomes: nodestats.Outcomes{"500": 1}}}
}

func (s *sites) Check(_ context.Context, check nodestats.Check) ([]nodestats.CheckResult, error) {
	time.Sleep(s.delay)
	s.skipped.Store(fmt.Sprint(check.SkippedServices))
	if s.failure != nil {
		return nil, s.failure
	}
	return []nodestats.CheckResult{{Target: root, Outcome: "502"}}, nil
}

type editorOfDefault struct{}

func (editorOfDefault) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	return a.Namespace == metav1.NamespaceDefault, ""
}

func ask(t *testing.T, c *ct.Cluster, source *sites, query string) (answer string) {
	synctest.Test(t, func(*testing.T) {
		w := httptest.NewRecorder()
		sitecheck.New(c.Store.View, editorOfDefault{}, source).Serve(w, httptest.NewRequest("GET", "/?"+query, nil), auth.User{Name: "ada"})
		answer = fmt.Sprint(w.Code, " ", w.Body)
	})
	return answer
}

func TestAnswers(t *testing.T) {
	const valid = "namespace=default&requests=10"
	for _, c := range []struct {
		source      *sites
		query, want string
	}{
		{&sites{}, valid, `"own":{"total":10,"failed":10},"visitors":{"total":3,"failed":1},"outcomes":{"500":1,"502":10}}]}`},
		{&sites{delay: time.Second}, valid, `"own":{"total":4,"failed":4}`},
		{&sites{failure: errors.New("the nodes are old")}, valid, `"visitors":{"total":3,"failed":1},"outcomes":{"500":1}}],"incomplete":"the nodes are old"`},
		{&sites{}, "namespace=other&requests=1", "403 "},
		{&sites{}, "requests=1", "403 "},
		{&sites{}, "namespace=default&requests=1000", "from 0 to 16"},
	} {
		if got := ask(t, ct.New(t), c.source, c.query); !strings.Contains(got, c.want) {
			t.Errorf("%s: want %s in %s", c.query, c.want, got)
		}
	}
}

func TestOnlyTheNamedServicesThatAreAwakeAndAgreeGetRequests(t *testing.T) {
	c := ct.New(t)
	for _, name := range []string{"asleep", "foreign", "private", "web"} {
		meta := metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name}
		app := map[string]string{"app": name}
		d := &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "a")}}
		if name == "private" {
			d.Annotations = map[string]string{guard.ChecksAnnotation: "false"}
		}
		c.Create(d, &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Selector: app, ClusterIP: corev1.ClusterIPNone}})
	}
	ct.EditStatus(c, "asleep", func(d *appsv1.Deployment) { appsleep.SetStatus(d, appsleep.Status{Phase: appsleep.Asleep}) })
	source := &sites{}
	ask(t, c, source, "namespace=default&requests=1&service=asleep&service=private&service=web")
	if got := source.skipped.Load(); got != "[asleep foreign private]" {
		t.Errorf("the skipped Services are %v", got)
	}
}

func TestAStoppingPodIsUnusedOnlyIfThatIsCertain(t *testing.T) {
	c := ct.New(t)
	for i, name := range []string{"connected", "direct", "published", "running", "unused"} {
		template := ct.Template(map[string]string{"app": name}, "a")
		pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
		pod.Namespace = metav1.NamespaceDefault
		pod.Name = name
		pod.Finalizers = []string{"example.com/keep"}
		c.Create(pod)
		ct.EditStatus(c, name, func(pod *corev1.Pod) { pod.Status.PodIP = fmt.Sprint("10.0.0.", i+1) })
		if name != "running" {
			c.Delete(ct.Get[*corev1.Pod](c, name))
		}
	}
	c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: "direct"},
		Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "direct"}, ClusterIP: corev1.ClusterIPNone}})
	c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: "published"},
		Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "published"}, Ports: []corev1.ServicePort{{Port: 80}}, PublishNotReadyAddresses: true}})
	source := &sites{}
	source.round.Endpoints = map[netip.Addr]collector.Endpoint{netip.MustParseAddr("10.0.0.1"): {Open: nodestats.Open{Connections: 1}}}
	if got := ask(t, c, source, "namespace=default&requests=0"); !strings.Contains(got, `"unusedPods":["unused"]`) {
		t.Errorf("the answer is %s", got)
	}
	source.round.Silent = []string{"agent-1"}
	if got := ask(t, c, source, "namespace=default&requests=0"); strings.Contains(got, "unusedPods") {
		t.Errorf("with a silent node, the answer is %s", got)
	}
}
