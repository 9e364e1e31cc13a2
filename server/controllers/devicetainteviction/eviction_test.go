package devicetainteviction_test

import (
	"math"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules/podutil"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/devicetainteviction"
)

const driver = "gpu.example.com"

type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func newWorld(t *testing.T) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	return &world{c, t, c.Loop(devicetainteviction.New())}
}

// run starts a pod on the device of its name.
func (w *world) run(name string, tolerations ...resourcev1.DeviceToleration) {
	pod := ct.Pod(name, nil)
	pod.Spec.NodeName = "n1"
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &name}}
	w.Create(pod)
	w.Put(&resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Status: resourcev1.ResourceClaimStatus{
		ReservedFor: []resourcev1.ResourceClaimConsumerReference{{Resource: "pods", Name: name, UID: pod.UID}},
		Allocation: &resourcev1.AllocationResult{Devices: resourcev1.DeviceAllocationResult{
			Results: []resourcev1.DeviceRequestAllocationResult{{Driver: driver, Pool: "n1", Device: name, Tolerations: tolerations}}}}}})
	w.after(0)
}

func (w *world) taint(effect resourcev1.DeviceTaintEffect) resourcev1.DeviceTaint {
	return resourcev1.DeviceTaint{Key: "hot", Effect: effect, TimeAdded: new(metav1.NewTime(w.Now))}
}

// publish stores a slice with the devices a and b. Device a has the taints.
func (w *world) publish(name string, generation int64, taints ...resourcev1.DeviceTaint) {
	w.Put(&resourcev1.ResourceSlice{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: resourcev1.ResourceSliceSpec{Driver: driver,
		Pool: resourcev1.ResourcePool{Name: "n1", Generation: generation}, Devices: []resourcev1.Device{{Name: "a", Taints: taints}, {Name: "b"}}}})
}

func (w *world) after(d time.Duration) {
	w.Now = w.Now.Add(d)
	w.loop.Step() // the pass over all pods writes nothing, so Settle would stop after it
	w.Settle(nil, w.loop)
}

func (w *world) evicted(name string) bool {
	pod := ct.Get[*corev1.Pod](w.Cluster, name)
	c := podutil.Condition(pod, corev1.DisruptionTarget)
	return pod.DeletionTimestamp != nil && c != nil && c.Reason == "DeletionByDeviceTaintManager"
}

func tolerating(key string, effect resourcev1.DeviceTaintEffect, seconds *int64) resourcev1.DeviceToleration {
	return resourcev1.DeviceToleration{Key: key, Operator: resourcev1.DeviceTolerationOpExists, Effect: effect, TolerationSeconds: seconds}
}

func TestATaintEvictsWhenItsTolerationEnds(t *testing.T) {
	const (
		never     = 100
		noExecute = resourcev1.DeviceTaintEffectNoExecute
	)
	type all = []resourcev1.DeviceToleration
	for name, c := range map[string]struct {
		effect      resourcev1.DeviceTaintEffect
		tolerations all
		seconds     int
	}{
		"no toleration":  {noExecute, nil, 0},
		"NoSchedule":     {resourcev1.DeviceTaintEffectNoSchedule, nil, never},
		"another key":    {noExecute, all{tolerating("cold", noExecute, nil)}, 0},
		"for ever":       {noExecute, all{tolerating("hot", noExecute, new(int64(5))), tolerating("", noExecute, nil)}, never},
		"the shortest":   {noExecute, all{tolerating("hot", noExecute, new(int64(60))), tolerating("", noExecute, new(int64(30)))}, 30},
		"the most there": {noExecute, all{tolerating("hot", noExecute, new(int64(math.MaxInt64)))}, never},
	} {
		w := newWorld(t)
		w.run("a", c.tolerations...)
		w.run("b")
		w.publish("s", 1, w.taint(c.effect))
		seconds := 0
		for w.after(0); seconds < never && !w.evicted("a"); seconds++ {
			w.after(time.Second)
		}
		if seconds != c.seconds || w.evicted("b") {
			t.Errorf("%s: evicted after %d s, want %d; the pod of the other device: %t", name, seconds, c.seconds, w.evicted("b"))
		}
		w.Idle(w.loop)
	}
}

func TestANewerGenerationOfThePoolCancelsAnEviction(t *testing.T) {
	w := newWorld(t)
	w.run("a", tolerating("hot", resourcev1.DeviceTaintEffectNoExecute, new(int64(60))))
	w.publish("s1", 1, w.taint(resourcev1.DeviceTaintEffectNoExecute))
	w.after(time.Second)
	w.publish("s2", 2)
	w.after(time.Hour)
	if w.evicted("a") {
		t.Error("evicted")
	}
}

func TestARuleReportsItsEvictions(t *testing.T) {
	w := newWorld(t)
	w.publish("s", 1)
	w.run("a")
	w.run("b", tolerating("hot", resourcev1.DeviceTaintEffectNoExecute, new(int64(60))))
	w.Create(&resourcev1.DeviceTaintRule{ObjectMeta: metav1.ObjectMeta{Name: "rule"}, Spec: resourcev1.DeviceTaintRuleSpec{
		DeviceSelector: &resourcev1.DeviceTaintSelector{Driver: new(driver)}, Taint: w.taint(resourcev1.DeviceTaintEffectNone)}},
		&resourcev1.DeviceTaintRule{ObjectMeta: metav1.ObjectMeta{Name: "unselective"},
			Spec: resourcev1.DeviceTaintRuleSpec{Taint: w.taint(resourcev1.DeviceTaintEffectNoExecute)}})
	want := func(name, text string) {
		t.Helper()
		c := ct.Get[*resourcev1.DeviceTaintRule](w.Cluster, name).Status.Conditions[0]
		if got := string(c.Status) + " " + c.Reason + ": " + c.Message; got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
	w.after(0)
	want("unselective", "False NotStarted: ")
	want("rule", "False NoEffect: 2 published devices selected. 2 allocated devices selected. 2 pods would be evicted in 1 namespace "+
		"if the effect was NoExecute. This information will not be updated again. Recreate the DeviceTaintRule to trigger an update.")
	ct.Edit(w.Cluster, "rule", func(r *resourcev1.DeviceTaintRule) { r.Spec.Taint.Effect = resourcev1.DeviceTaintEffectNoExecute })
	w.after(5 * time.Second)
	w.after(10 * time.Second)
	want("rule", "True PodsPendingEviction: 1 pod needs to be evicted in 1 namespace. 1 pod evicted since starting the controller.")
	w.after(time.Minute)
	want("rule", "False Completed: 2 pods evicted since starting the controller.")
	if !w.evicted("a") || !w.evicted("b") {
		t.Error("a pod is left")
	}
	w.Idle(w.loop)
}
