package changes_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
)

const (
	writes = "type=created,edited,deleted,rollout,scaled"
	health = "type=unhealthy,healthy"
	absent = "gap: this server was stopped or cut off"
)

func (s *server) settle() {
	s.Settle(s.Kubelet("n1"), s.Loops(deployment.New(), replicaset.New())...)
	s.pass(time.Second)
}

func TestEachWriteOfAWorkloadIsOneChange(t *testing.T) {
	withServer(t, func(_ *testing.T, s *server) {
		s.Create(shop())
		for _, edit := range []func(*appsv1.DeploymentSpec, *corev1.Container){
			func(_ *appsv1.DeploymentSpec, c *corev1.Container) { c.Image = "example.org/shop:2" },
			func(d *appsv1.DeploymentSpec, _ *corev1.Container) { *d.Replicas = 3 },
			func(_ *appsv1.DeploymentSpec, c *corev1.Container) {
				c.Env = []corev1.EnvVar{{Name: "A", Value: "b"}}
				c.Resources.Limits = corev1.ResourceList{"memory": resource.MustParse("256Mi")}
			},
			func(d *appsv1.DeploymentSpec, _ *corev1.Container) {
				d.Template.Annotations = map[string]string{"kubectl.kubernetes.io/restartedAt": "2026-01-02T15:04:05Z"}
			},
			func(d *appsv1.DeploymentSpec, _ *corev1.Container) { d.Paused = true },
		} {
			s.settle()
			ct.Edit(s.Cluster, "shop", func(d *appsv1.Deployment) { edit(&d.Spec, &d.Spec.Template.Spec.Containers[0]) })
		}
		s.Remove(ct.Get[*appsv1.Deployment](s.Cluster, "shop"))
		s.Put(&coordinationv1.Lease{ObjectMeta: meta("default", "routine")})
		s.expect(admin, writes+",unhealthy,restart", "created shop: created with image shop:1", "rollout shop: image shop:1 → shop:2",
			"scaled shop: replicas 1 → 3", "rollout shop: env A set to b, memory limit set to 256Mi", "rollout shop: restarted",
			"edited shop: paused", "deleted shop: deleted")
	})
}

func TestACrashAndItsEventsBelongToTheApp(t *testing.T) {
	withServer(t, func(_ *testing.T, s *server) {
		s.Create(shop())
		s.settle()
		pod := ct.List[*corev1.Pod](s.Cluster)[0]
		end := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "OOMKilled", ExitCode: 137, FinishedAt: metav1.Now()}}
		backOff := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
		ct.SetReady(pod, false, time.Now())
		for _, status := range []corev1.ContainerStatus{{Name: "c", State: end}, {Name: "c", State: backOff, LastTerminationState: end}} {
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
			s.Put(pod)
			s.pass(time.Second)
			s.restart()
		}
		s.Remove(ct.Get[*corev1.Pod](s.Cluster, pod.Name))
		s.settle()
		s.expect(admin, "kind=deploy&namespace=default&name=shop&"+health+",restart", "error restart "+pod.Name+": container c ran out of memory",
			"error unhealthy shop: down: 0 of 1 ready", "healthy shop: healthy: 1 of 1 ready")

		last := event("default", pod.Name, "late")
		last.InvolvedObject.UID = pod.UID
		for last.Count = 4; last.Count < 12; last.Count++ {
			s.Put(last)
		}
		s.expect(admin, "app=default/deployment/shop&type=event&name="+pod.Name, "event "+pod.Name+": Seen (4 times): late", "event "+pod.Name+": Seen (8 times): late")
	})
}

func TestALostMachine(t *testing.T) {
	withServer(t, func(_ *testing.T, s *server) {
		node := ct.Node("n1", 10, time.Now())
		s.Put(node)
		s.Create(shop())
		s.settle()
		node.Spec.Unschedulable = true
		node.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnschedulable, Effect: "NoSchedule"}}
		s.Put(node)
		node.Status.Conditions[0].Status = corev1.ConditionUnknown
		s.Put(node)
		s.expect(admin, "namespace=default&"+health, "error unhealthy shop: down: 0 of 1 ready")
		s.Remove(node)
		s.expect(admin, "kind=no&name=n1&namespace=default", "created n1: joined", "edited n1: cordoned", "error unhealthy n1: lost",
			"deleted n1: deleted", "healthy n1: no longer exists")
	})
}

func TestALostServerWithoutAnAgent(t *testing.T) {
	withServer(t, func(_ *testing.T, s *server) {
		for _, alive := range []bool{false, true, false, true, false} { // at first it is still joining
			s.servers.Store(&map[string]bool{"s2": alive})
			s.pass(5 * time.Second)
		}
		s.restart()
		s.servers.Store(&map[string]bool{})
		s.pass(5 * time.Second)
		s.expect(admin, "node=s2", "error unhealthy s2: lost", "healthy s2: answers again", "error unhealthy s2: lost", "healthy s2: no longer exists")
	})
}

func TestSecretsShowOnlyTheirKeys(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		for _, value := range []string{"hunter1", "hunter2"} {
			for _, name := range []string{"db", "holt-token-a"} {
				secret := &corev1.Secret{ObjectMeta: meta("kube-system", name), Data: map[string][]byte{"password": []byte(value)}}
				secret.Annotations = map[string]string{"copy": value, corev1.LastAppliedConfigAnnotation: value}
				s.Put(secret)
			}
		}
		s.expect(admin, "", "created db: created with key password", "edited db: key password changed, annotation copy changed")
		body := s.ask(admin, "fields=true").Body.String()
		if strings.Contains(body, "hunter") || strings.Contains(body, base64.StdEncoding.EncodeToString([]byte("hunter"))) || !strings.Contains(body, "data.password") {
			t.Error(body)
		}
	})
}

func TestALargeEditKeepsItsDifference(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		filler := strings.Repeat("<\x1b\n", 20000)
		s.Put(note("default", "a", filler+"before"+filler))
		large := note("default", "a", filler+"after"+filler)
		for i := range 900 {
			large.Data[fmt.Sprint("x\x1b", i)] = filler[:200]
		}
		s.Put(large)
		p := s.page(admin, "type=edited&fields=true")
		var out bytes.Buffer
		testkit.Must(t, display.History(&out, p, false))
		text := out.String()
		if len(holtapi.ValueText(p.Changes[0])) > 16<<10 || !strings.Contains(text, "after") || !strings.Contains(text, "more fields") || strings.Contains(text, "\x1b") {
			t.Errorf("%q", text)
		}
	})
}

func TestChangesOfAnAbsenceKeepTheirTimeOrLeaveAGap(t *testing.T) {
	for _, how := range []struct{ leave, comeBack func(*server) }{
		{func(s *server) { s.stop() }, (*server).start},
		{func(s *server) { s.cutOff.Store(true) }, func(s *server) { s.cutOff.Store(false) }},
	} {
		withServer(t, func(t *testing.T, s *server) {
			meanwhile := func(write func()) (at time.Time) {
				s.pass(time.Second)
				how.leave(s)
				s.pass(time.Minute)
				at = time.Now()
				write()
				s.pass(time.Minute)
				how.comeBack(s)
				return at
			}
			s.Put(note("default", "a", "1"))
			at := meanwhile(func() { s.Put(note("default", "a", "2")) })
			if c := s.expect(admin, "", "created a: created", "edited a: key text 1 → 2").Changes[0]; !c.Time.Equal(at) || c.Author != "ann" {
				t.Errorf("%+v, want the time %s", c, at)
			}
			at = meanwhile(func() { s.Remove(note("default", "a", "")) })
			if g := s.expect(admin, "type=deleted", absent).Gaps[0]; g.From.After(at) || g.Until.Before(at) {
				t.Errorf("%+v lacks %s", g, at)
			}
		})
	}
}

func TestAReplacedStateLeavesAGap(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		s.Put(note("default", "a", ""))
		testkit.Must(t, s.Store.TreatAsBackup())
		s.pass(time.Second)
		s.Put(note("default", "b", ""))
		s.expect(admin, "", "created b: created", "gap: the state was restored, or this server fell behind")
	})
}

func TestAStormCostsOnlyItsOwnNamespace(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		for i := range 1500 {
			noisy := note("noisy", "a", fmt.Sprint(i))
			noisy.Data["filler"] = strings.Repeat("x", 4000)
			s.Put(noisy)
		}
		s.Put(note("default", "a", ""))
		s.expect("list/configmaps/default/ list/pods/default/", "", "created a: created")
		if p := s.page(admin, "limit=2000"); len(p.Changes) > 1000 || len(p.Gaps) != 1 || p.Gaps[0].Namespace != "noisy" {
			t.Errorf("%d changes, and the gaps %+v", len(p.Changes), p.Gaps)
		}
		s.pass(10 * time.Second)
		s.Put(note("noisy", "b", ""))
		if len(s.page(admin, "name=b").Changes) != 1 {
			t.Error("the history does not go on after the storm")
		}
	})
}
