package rolloutguard_test

import (
	"context"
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
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/rolloutguard"
)

// quietSite has no visitors. Its pods fail Holt's own requests if their image is called broken.
type quietSite struct {
	cluster   *ct.Cluster
	followers atomic.Int32
}

func (s *quietSite) FollowTraffic(ctx context.Context, _ string, interval time.Duration, deliver func(collector.TrafficRound)) {
	s.followers.Add(1)
	defer s.followers.Add(-1)
	for sleep.For(ctx, interval) {
		deliver(collector.TrafficRound{})
	}
}

func (s *quietSite) Check(_ context.Context, check nodestats.Check) (results []nodestats.CheckResult, _ error) {
	for _, address := range check.Pods {
		result := nodestats.CheckResult{Pod: address}
		for _, pod := range ct.List[*corev1.Pod](s.cluster) {
			if pod.Status.PodIP == address.String() && pod.Spec.Containers[0].Image == "broken" {
				result.Outcome = "500"
			}
		}
		results = append(results, result)
	}
	return results, nil
}

// release rolls out a second image under a default guard. It returns the annotations of its ReplicaSet after the trial, and how
// long that took.
func release(t *testing.T, image string, hasRoom bool, newGuard func(*quietSite) controllers.Controller) (map[string]string, time.Duration) {
	c := ct.New(t)
	labels := map[string]string{"app": "web"}
	c.Create(&appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web", Annotations: map[string]string{guard.Annotation: guard.Automatic}},
		Spec:       appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "v1")},
	})
	kubelet := c.Kubelet("n1")
	site := &quietSite{cluster: c}
	others := c.Loops(deployment.New(), replicaset.New())
	c.Settle(kubelet, others...)
	ct.Edit(c, "web", func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = image })
	if !hasRoom {
		kubelet.Place = ""
	}
	c.Settle(kubelet, others...)
	for _, pod := range ct.List[*corev1.Pod](c) {
		ct.EditStatus(c, pod.Name, func(pod *corev1.Pod) {
			if address, err := netip.ParseAddr(pod.Status.PodIP); err == nil {
				pod.Status.PodIPs = []corev1.PodIP{{IP: address.String()}}
				return
			}
			pod.Status.Conditions = []corev1.PodCondition{{
				Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: "the port is taken",
			}}
		})
	}
	loop := c.Loop(newGuard(site))
	began := time.Now()
	for time.Since(began) < time.Minute {
		c.Now = time.Now()
		if loop.Wake != nil {
			t.Fatal("the evidence of one trial would cause a plan for all of them, and a look at every pod")
		}
		loop.Step()
		for _, set := range ct.List[*appsv1.ReplicaSet](c) {
			if state := guard.StateOf(set.Annotations); state != "" && state != guard.Trying {
				loop.Step()
				synctest.Wait()
				if site.followers.Load() != 0 {
					t.Error("the guard follows the traffic after the verdict")
				}
				return set.Annotations, time.Since(began)
			}
		}
		synctest.Wait()
		loop.Step() // with the results of a check that the first step has sent
		time.Sleep(min(max(time.Until(loop.Next()), time.Millisecond), 5*time.Millisecond))
	}
	return nil, time.Minute
}

func TestTheControllerEndsATrialAsSoonAsItCan(t *testing.T) {
	for _, c := range []struct {
		image               string
		hasRoom, isOptimist bool
		want                string
		took                time.Duration
	}{
		{"v2", true, false, "Passed: the new pod stayed ready", 3 * time.Second},
		{"broken", true, false, "Rejected: 10 of Holt's own 10 requests", 1350 * time.Millisecond},
		{"v2", false, false, "Skipped: there is no room for an extra pod: the port is taken", 2 * time.Second},
		{"broken", true, true, "Passed", 0},
		{"v2", false, true, "Skipped", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			got, took := release(t, c.image, c.hasRoom, func(site *quietSite) controllers.Controller {
				if c.isOptimist {
					return rolloutguard.NewOptimist()
				}
				return rolloutguard.New(t.Context(), site)
			})
			verdict := got[guard.StateAnnotation] + ": " + got[guard.EvidenceAnnotation]
			if !strings.HasPrefix(verdict, c.want) || (took-c.took).Abs() > 10*time.Millisecond {
				t.Errorf("got %q after %s, want %q after %s", verdict, took, c.want, c.took)
			}
			if isMarked := got[guard.FailedRequestsAnnotation] != ""; isMarked != (guard.StateOf(got) == guard.Rejected) {
				t.Errorf("got the annotations %v", got)
			}
		})
	}
}
