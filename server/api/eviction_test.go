package api_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/api"
)

const budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"

// running makes a pod that runs, ready or not.
func (c *cluster) running(name string, ready bool) {
	c.t.Helper()
	url := "/api/v1/namespaces/default/pods"
	p := c.pod(c.must("POST", url, `{"metadata":{"name":"`+name+`","labels":{"app":"web"}},"spec":{"nodeName":"n1","containers":[{"name":"c","image":"i"}]}}`, 201))
	p.Status.Phase = corev1.PodRunning
	status := corev1.ConditionFalse
	if ready {
		status = corev1.ConditionTrue
	}
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: status}}
	c.must("PUT", url+"/"+name+"/status", marshal(c.t, p), 200)
}

// guard makes a budget that has allowed disruptions of 5 pods, of which the given number is healthy.
func (c *cluster) guard(name, spec string, allowed, healthy int32) {
	c.t.Helper()
	var b policyv1.PodDisruptionBudget
	c.must("POST", budgets, `{"metadata":{"name":"`+name+`"},"spec":`+spec+`}`, 201).decode(c.t, &b)
	b.Status = policyv1.PodDisruptionBudgetStatus{ObservedGeneration: b.Generation, DisruptionsAllowed: allowed,
		CurrentHealthy: healthy, DesiredHealthy: 4, ExpectedPods: 5}
	c.must("PUT", budgets+"/"+name+"/status", marshal(c.t, b), 200)
}

func marshal(t testing.TB, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func (c *cluster) budget(name string) (b policyv1.PodDisruptionBudget) {
	c.t.Helper()
	c.must("GET", budgets+"/"+name, "", 200).decode(c.t, &b)
	return b
}

func (c *cluster) evict(name, options string) answer {
	c.t.Helper()
	return c.do("POST", "/api/v1/namespaces/default/pods/"+name+"/eviction",
		`{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"`+name+`","namespace":"default"},"deleteOptions":{`+options+`}}`)
}

const web = `{"minAvailable":4,"selector":{"matchLabels":{"app":"web"}}}`

func TestEvictionSpendsTheBudget(t *testing.T) {
	c := newCluster(t)
	c.guard("b", web, 1, 5)
	c.running("a", true)
	c.running("z", true)
	if a := c.evict("a", `"dryRun":["All"]`); a.code != 201 || c.budget("b").Status.DisruptionsAllowed != 1 {
		t.Fatalf("dry run: %d %s", a.code, a.body)
	}
	if a := c.evict("a", ""); a.code != 201 || a.status(t).Status != "Success" {
		t.Fatalf("evicted: %d %s", a.code, a.body)
	}
	p := c.pod(c.must("GET", "/api/v1/namespaces/default/pods/a", "", 200))
	if cond := p.Status.Conditions[len(p.Status.Conditions)-1]; p.DeletionTimestamp == nil || *p.DeletionGracePeriodSeconds != 30 || cond.Type != corev1.DisruptionTarget || cond.Reason != "EvictionByEvictionAPI" {
		t.Errorf("pod %+v %+v", p.ObjectMeta, p.Status.Conditions)
	}
	if s := c.budget("b").Status; s.DisruptionsAllowed != 0 || len(s.DisruptedPods) != 1 || len(s.Conditions) != 1 || s.Conditions[0].Reason != "InsufficientPods" {
		t.Errorf("budget %+v", s)
	}
	a := c.evict("z", "")
	st := a.status(t)
	if a.code != 429 || st.Reason != "TooManyRequests" || len(st.Details.Causes) != 1 || st.Details.Causes[0].Type != policyv1.DisruptionBudgetCause ||
		st.Message != "Cannot evict pod as it would violate the pod's disruption budget." {
		t.Errorf("beyond the budget: %d %s", a.code, a.body)
	}
	if a := c.evict("a", ""); a.code != 201 { // it goes already
		t.Errorf("again: %d %s", a.code, a.body)
	}
}

func TestEvictionsThatNeedNoBudget(t *testing.T) {
	c := newCluster(t)
	c.running("ready", true)
	if a := c.evict("ready", `"gracePeriodSeconds":0`); a.code != 201 {
		t.Fatalf("without a budget: %d %s", a.code, a.body)
	}
	c.must("GET", "/api/v1/namespaces/default/pods/ready", "", 404)
	c.guard("b", web, 0, 4)
	c.running("sick", false)
	if a := c.evict("sick", ""); a.code != 201 { // enough others are healthy
		t.Errorf("sick: %d %s", a.code, a.body)
	}
	c.must("DELETE", budgets+"/b", "", 200)
	c.guard("b", web, 0, 3)
	c.running("sick2", false)
	if a := c.evict("sick2", ""); a.code != 429 {
		t.Errorf("sick, and too few others: %d %s", a.code, a.body)
	}
	c.must("DELETE", budgets+"/b", "", 200)
	c.guard("b", strings.Replace(web, "{", `{"unhealthyPodEvictionPolicy":"AlwaysAllow",`, 1), 0, 3)
	if a := c.evict("sick2", ""); a.code != 201 {
		t.Errorf("sick, always allowed: %d %s", a.code, a.body)
	}
	c.must("POST", "/api/v1/namespaces/default/pods", `{"metadata":{"name":"new","labels":{"app":"web"}},"spec":{"containers":[{"name":"c","image":"i"}]}}`, 201)
	if a := c.evict("new", ""); a.code != 201 {
		t.Errorf("pending: %d %s", a.code, a.body)
	}
}

func TestEvictionsThatAreRefused(t *testing.T) {
	c := newCluster(t)
	c.running("a", true)
	for name, tc := range map[string]struct {
		pod, options string
		code         int
	}{
		"no such pod":      {"none", "", 404},
		"another revision": {"a", `"preconditions":{"resourceVersion":"1"}`, 409},
		"another pod":      {"a", `"preconditions":{"uid":"x"}`, 409},
		"bad options":      {"a", `"propagationPolicy":"x"`, 422},
	} {
		if a := c.evict(tc.pod, tc.options); a.code != tc.code {
			t.Errorf("%s: %d %s", name, a.code, a.body)
		}
	}
	if a := c.do("POST", "/api/v1/namespaces/default/pods/a/eviction", `{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"b"}}`); a.code != 400 {
		t.Errorf("another name: %d %s", a.code, a.body)
	}
	c.guard("b", web, 1, 5)
	c.guard("b2", web, 1, 5)
	if a := c.evict("a", ""); a.code != 500 {
		t.Errorf("two budgets: %d %s", a.code, a.body)
	}
	c.must("DELETE", budgets+"/b2", "", 200)
	c.must("PATCH", budgets+"/b", `{"spec":{"minAvailable":2}}`, 200, "Content-Type", "application/merge-patch+json")
	if a := c.evict("a", ""); a.code != 429 || a.status(t).Details.RetryAfterSeconds != 10 {
		t.Errorf("a budget that is not counted yet: %d %s", a.code, a.body)
	}
}

// Of many evictions at once, as many pass as the budget has.
func TestEvictionsAtOnce(t *testing.T) {
	c := newCluster(t)
	c.guard("b", web, 3, 5)
	for i := range 12 {
		c.running(fmt.Sprint("p", i), true)
	}
	var passed, refused atomic.Int32
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			switch a := c.evict(fmt.Sprint("p", i), ""); a.code {
			case 201:
				passed.Add(1)
			case 429:
				refused.Add(1)
			default:
				t.Errorf("p%d: %d %s", i, a.code, a.body)
			}
		})
	}
	wg.Wait()
	if s := c.budget("b").Status; passed.Load() != 3 || refused.Load() != 9 || s.DisruptionsAllowed != 0 || len(s.DisruptedPods) != 3 {
		t.Errorf("%d passed, %d were refused, budget %+v", passed.Load(), refused.Load(), s)
	}
}

// An eviction that was broken off after it had paid goes on for what was paid.
func TestEvictionPaysOnce(t *testing.T) {
	start := time.Now()
	var later atomic.Int64
	c := newCluster(t, func(cfg *api.Config) { cfg.Now = func() time.Time { return start.Add(time.Duration(later.Load())) } })
	c.guard("b", web, 1, 5)
	c.running("a", true)
	later.Store(int64(time.Minute))
	proposals := 0
	c.log.set(func(l *log) {
		l.fail = func() error {
			proposals++
			if proposals == 2 { // the first is the budget's
				return errors.New("the connection is lost")
			}
			return nil
		}
	})
	// The server repeats what it does not know the outcome of.
	if a := c.evict("a", ""); a.code != 201 || proposals < 3 || c.budget("b").Status.DisruptionsAllowed != 0 {
		t.Errorf("%d %s after %d proposals, budget %+v", a.code, a.body, proposals, c.budget("b").Status)
	}
}

func TestADrainWaitsForAnotherCurrentCopy(t *testing.T) {
	c := newCluster(t)
	const (
		records = "/apis/volumes.holt.dev/v1/volumecopies"
		pods    = "/api/v1/namespaces/default/pods"
	)
	for _, node := range []string{"n1", "n2"} {
		c.must("POST", "/api/v1/nodes", `{"metadata":{"name":"`+node+`"},"status":{"conditions":[{"type":"Ready","status":"True"}]}}`, 201)
	}
	var record copies.VolumeCopies
	c.must("POST", records, `{"metadata":{"name":"v"},"spec":{"request":1048576,"mirror":{"primary":"n1","port":17000},
		"copies":[{"node":"n1","id":1,"state":"Current"},{"node":"n2","id":2,"state":"Joining"}]}}`, 201).decode(t, &record)
	c.must("POST", "/api/v1/namespaces/default/persistentvolumeclaims",
		`{"metadata":{"name":"data"},"spec":{"volumeName":"v","accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Mi"}}}}`, 201)
	p := c.pod(c.must("POST", pods, `{"metadata":{"name":"db"},"spec":{"nodeName":"n1","containers":[{"name":"c","image":"i"}],
		"volumes":[{"name":"v","persistentVolumeClaim":{"claimName":"data"}}]}}`, 201))
	p.Status.Phase = corev1.PodRunning
	c.must("PUT", pods+"/db/status", marshal(t, p), 200)
	cordon := func(name string, on bool) {
		var node corev1.Node
		c.must("GET", "/api/v1/nodes/"+name, "", 200).decode(t, &node)
		node.Spec.Unschedulable = on
		c.must("PUT", "/api/v1/nodes/"+name, marshal(t, node), 200)
	}
	want := func(code int, text string) {
		t.Helper()
		if a := c.evict("db", `"dryRun":["All"]`); a.code != code || !strings.Contains(string(a.body), text) {
			t.Fatalf("got %d %s, want %d with %q", a.code, a.body, code, text)
		}
	}
	want(201, "") // the replacement may use the same node
	cordon("n1", true)
	want(429, "is Degraded: the copy on node n2 is Joining")
	record.Spec.ConfirmPeer("n1")
	c.must("PUT", records+"/v", marshal(t, record), 200)
	want(201, "")
	cordon("n2", true)
	want(429, "cordoned")
}
