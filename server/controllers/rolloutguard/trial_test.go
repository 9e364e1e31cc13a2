package rolloutguard

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func readyPod(address string) *corev1.Pod {
	pod := &corev1.Pod{Status: corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: address}}}}
	pod.Name = address
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	return pod
}

func newTrial() trial {
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{guard.Annotation: "60s"}}}
	d.Spec.ProgressDeadlineSeconds = new(int32(600))
	return trial{deployment: d, set: &appsv1.ReplicaSet{}, pod: readyPod("new"), oldPods: []*corev1.Pod{readyPod("old")}}
}

// traffic says how likely a request fails in a given second of a trial.
type traffic struct {
	perSecond          int
	newFails, oldFails func(second int) float64
}

func always(chance float64) func(int) float64 { return func(int) float64 { return chance } }

// simulate sends requests to three old pods and the new one at random, and looks at the counts each second.
func simulate(random *rand.Rand, load traffic) (verdict, measurement) {
	t := newTrial()
	var m measurement
	for second := 0; ; second++ {
		for range load.perSecond {
			count := &m.Old
			chance := load.oldFails(second)
			if random.IntN(4) == 0 {
				count = &m.New
				chance = load.newFails(second)
			}
			count.Total++
			if random.Float64() < chance {
				count.Failed++
			}
		}
		m.readyFor += time.Second
		if v := t.judge(m); v.state != "" {
			return v, m
		}
	}
}

func TestHealthyReleasesAreHardlyEverRejected(t *testing.T) {
	outage := func(second int) float64 {
		if second > 20 && second < 40 {
			return 1
		}
		return 0.01
	}
	for name, load := range map[string]traffic{
		"1% errors":           {10, always(0.01), always(0.01)},
		"1% errors, quiet":    {1, always(0.01), always(0.01)},
		"30% errors":          {10, always(0.3), always(0.3)},
		"a database's outage": {10, outage, outage},
	} {
		const releases = 5000
		random := rand.New(rand.NewPCG(1, 2))
		rejected := 0
		for range releases {
			if v, _ := simulate(random, load); v.state == guard.Rejected {
				rejected++
			}
		}
		t.Logf("%s: %d of %d rejected", name, rejected, releases)
		if rejected*1000 >= releases {
			t.Errorf("%s: %d of %d healthy releases were rejected", name, rejected, releases)
		}
	}
}

func TestBrokenReleasesAreRejectedQuickly(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		v, m := simulate(random, traffic{10, always(1), always(0.01)})
		if v.state != guard.Rejected || m.readyFor > 8*time.Second || m.New.Failed > 16 {
			t.Fatalf("%s after %s: %s", v.state, m.readyFor, v.evidence)
		}
		if v, _ := simulate(random, traffic{10, always(0.25), always(0.01)}); v.state != guard.Rejected {
			t.Fatalf("a release that fails a quarter of its requests has passed: %s", v.evidence)
		}
	}
}

func TestFishersTestMatchesTheTeaTasting(t *testing.T) {
	for failed, want := range map[uint64]float64{4: 1.0 / 70, 3: 17.0 / 70, 0: 1} {
		if got := fisher(Count{4, failed}, Count{4, 4 - failed}); math.Abs(got-want) > 1e-9 {
			t.Errorf("%d of 4: got %g, want %g", failed, got, want)
		}
	}
}

func TestAVersionThatFinishesPasses(t *testing.T) {
	finished := newTrial()
	finished.pod = nil
	finished.set.Annotations = map[string]string{composepod.FinishedReplicasAnnotation: "1"}
	if v := finished.judge(measurement{unreadyFor: time.Hour}); v.state != guard.Passed {
		t.Errorf("got %+v", v)
	}
}

func TestVerdicts(t *testing.T) {
	exited := func(restarts int32, reason string) func(*trial) {
		return func(t *trial) {
			last := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 3, Reason: reason, Message: "no such file"}}
			t.pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "web", RestartCount: restarts, LastTerminationState: last}}
		}
	}
	unready := func(t *trial) { t.pod.Status.Conditions = nil }
	allUnready := func(t *trial) {
		unready(t)
		t.oldPods = nil
	}
	failedBefore := func(t *trial) { t.set.Annotations = map[string]string{guard.FailedRequestsAnnotation: "true"} }
	unchanged := func(*trial) {}
	for _, c := range []struct {
		change   func(*trial)
		measured measurement
		want     string
	}{
		{exited(1, "Error"), measurement{}, ": "},
		{exited(2, "Error"), measurement{}, "Rejected: the new pod's container web exited 2 times"},
		{exited(2, "StartError"), measurement{}, "Rejected: the new pod's container web could not start: no such file"},
		{exited(1, "OOMKilled"), measurement{}, "Rejected: the new pod's container web ran out of memory"},
		{unready, measurement{unreadyFor: 9 * time.Minute, readyFor: time.Hour}, ": "},
		{unready, measurement{unreadyFor: 10 * time.Minute}, "Rejected: the new pod was not ready"},
		{allUnready, measurement{unreadyFor: 10 * time.Minute}, "Undecided: neither"},
		{failedBefore, measurement{readyFor: time.Minute}, ": "},
		{failedBefore, measurement{readyFor: 5 * time.Minute}, "Rejected: it failed its requests in an earlier trial"},
		{failedBefore, measurement{readyFor: time.Minute, New: Count{Total: 5}}, "Passed: "},
		{unchanged, measurement{readyFor: time.Minute}, "Passed: the new pod stayed ready for 60s, but got too little traffic"},
		{unchanged, measurement{readyFor: time.Minute, New: Count{3, 3}, Old: Count{9, 0}}, ": "},
		{unchanged, measurement{Old: Count{60, 0}, waiting: 20, newHanging: 8}, "Rejected: 8 requests to the new pod have had no response"},
		{unchanged, measurement{Old: Count{60, 0}, waiting: 20, newHanging: 8, oldHanging: 30, readyFor: time.Minute}, ": "},
		{unchanged, measurement{New: Count{18, 18}, Old: Count{36, 36}, readyFor: time.Minute}, ": "},
		{unchanged, measurement{New: Count{90, 90}, Old: Count{180, 180}, readyFor: 5 * time.Minute}, "Undecided: "},
		{unchanged, measurement{New: Count{8, 0}, Old: Count{24, 24}}, "Passed: 0 of 8"},
	} {
		tried := newTrial()
		c.change(&tried)
		v := tried.judge(c.measured)
		if got := string(v.state) + ": " + v.evidence; !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.measured, got, c.want)
		}
	}
}

func TestTheMeterCountsBothVersionsOverTheSamePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := ct.New(t)
		for _, name := range []string{"a", "mute"} {
			ready := []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			cluster.Put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.NodeStatus{Conditions: ready}})
		}
		var counters []nodestats.Counter
		m := &meter{lastTick: time.Now(), counters: map[string]map[uint64]nodestats.Counter{}}
		m.read = func(_ context.Context, node *corev1.Node, _ string) ([]nodestats.Counter, error) {
			if node.Name == "mute" {
				return nil, errors.New("no answer")
			}
			return counters, nil
		}
		tried := newTrial()
		waiting := map[string]uint64{}
		round := func(byAddress map[string]Count) {
			counters = nil
			for address, count := range byAddress {
				traffic := nodestats.Traffic{Target: nodestats.Target{Host: address}, Total: count.Total, Failed: count.Failed}
				counters = append(counters, nodestats.Counter{ID: uint64(address[0]), Started: count.Total + waiting[address], Traffic: traffic})
			}
			m.measure(t.Context(), cluster.Store.View(), tried, time.Now())
			time.Sleep(interval)
			synctest.Wait()
		}
		tried.pod.Status.Conditions = nil
		round(map[string]Count{"old": {1000, 500}})
		round(map[string]Count{"old": {1010, 505}})
		tried.pod = readyPod("new")
		round(map[string]Count{"old": {1019, 506}, "new": {3, 2}, "stranger": {50, 50}})
		const want = "2 of 3 requests to the new pod failed, against 1 of 9 to the old pods (nodes that did not report their requests: mute)"
		if got := m.current.describe(); got != want {
			t.Errorf("got %q", got)
		}

		waiting["new"] = 6
		for second := range 13 {
			round(map[string]Count{"old": {1019, 506}, "new": {3, 2}})
			if hangs := m.current.newHanging == 6; hangs != (second > 10) {
				t.Errorf("after %d s, %d requests count as hanging", second, m.current.newHanging)
			}
		}
		clear(waiting)

		tried.oldPods[0].Status.Conditions = nil
		round(map[string]Count{"old": {1019, 506}, "new": {13, 12}})
		round(map[string]Count{"old": {1019, 506}, "new": {53, 52}})
		if v := tried.judge(m.current); v.state != "" {
			t.Errorf("an outage that made the old pods unready has ended the trial: %s", v.evidence)
		}
	})
}
