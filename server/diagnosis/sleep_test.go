package diagnosis_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/endpointslice"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// withSleeper returns a cluster with the Deployment "mine" in the given state, and its Service.
func withSleeper(t *testing.T, status appsleep.Status) *ct.Cluster {
	c := ct.New(t)
	labels := map[string]string{"app": "mine"}
	c.Create(ct.Node("n1", 10, time.Now()), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
	c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: corev1.ServiceSpec{ClusterIP: "10.0.0.1", Selector: labels, Ports: []corev1.ServicePort{{Port: 80}}}})
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine", Annotations: map[string]string{appsleep.Annotation: "10m"}},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	loops := c.Loops(deployment.New(), replicaset.New(), endpointslice.New())
	c.Settle(c.Kubelet("n1"), loops...)
	ct.EditStatus(c, "mine", func(d *appsv1.Deployment) { appsleep.SetStatus(d, status) })
	c.Settle(c.Kubelet("n1"), loops...)
	return c
}

func TestNothingWakesWithoutALeader(t *testing.T) {
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()})
	for _, resource := range []string{sleeping.Deployments, "services"} {
		x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now(), HasNoLeader: true}
		o, _ := x.View.Get(fsm.Key{Resource: resource, Namespace: "default", Name: "mine"})
		d := x.Examine(t.Context(), o)
		if d.Level != holtapi.LevelDown || len(d.Findings) != 1 || !strings.Contains(d.Findings[0].Cause, "cannot wake") {
			t.Errorf("%s: %+v", resource, d)
		}
	}
}

func TestAsleepIsHealthy(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Asleep, Since: now.Add(-20 * time.Minute),
		LastWake: "woken by a request, and was ready after 80ms", WokenAt: now.Add(-40 * time.Minute)})
	for _, want := range []struct {
		resource, name string
		level          holtapi.Level
		text           string
	}{
		{sleeping.Deployments, "mine", holtapi.LevelAsleep, "asleep for 20m"},
		{sleeping.Deployments, "mine", holtapi.LevelAsleep, "40m ago, it was woken by a request, and was ready after 80ms"},
		{"replicasets.apps", ct.List[*appsv1.ReplicaSet](c)[0].Name, holtapi.LevelHealthy, "asleep with its Deployment"},
		{"services", "mine", holtapi.LevelHealthy, "deployment/mine: it is asleep, and wakes for the next client"},
	} {
		x := diagnosis.Examiner{View: c.Store.View(), Now: now}
		o, _ := x.View.Get(fsm.Key{Resource: want.resource, Namespace: "default", Name: want.name})
		d := x.Examine(t.Context(), o)
		if len(d.Findings) > 0 || d.Level != want.level || !strings.Contains(d.State+"\n"+strings.Join(d.Notes, "\n"), want.text) {
			t.Errorf("%s: got %+v, want the level %s and %q", want.resource, d, want.level, want.text)
		}
	}
}

func TestWhatWouldKeepAnAppFromWaking(t *testing.T) {
	for text, change := range map[string]func(*ct.Cluster){
		"no client can wake it": func(c *ct.Cluster) { c.Remove(ct.Get[*corev1.Service](c, "mine")) },
		"no node could run its pod, so it would not wake": func(c *ct.Cluster) {
			ct.Edit(c, "n1", func(n *corev1.Node) { n.Spec.Unschedulable = true })
		},
		"it would not wake: ": func(c *ct.Cluster) { // its node was lost while the pod was stopping
			set := ct.List[*appsv1.ReplicaSet](c)[0]
			ref := *metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
			pod := controllers.PodFromTemplate(&set.Spec.Template, ref, set.Namespace, "stopping")
			pod.Spec.NodeName = "n1"
			c.Create(pod)
			c.Delete(pod)
			ct.EditStatus(c, "n1", func(n *corev1.Node) { podrules.NodeReadyCondition(n).Status = corev1.ConditionUnknown })
			ct.Edit(c, "n1", func(n *corev1.Node) {
				n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule}}
			})
		},
		"so the app could not wake": func(c *ct.Cluster) {
			secret := &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "gone"}}
			ct.Edit(c, "mine", func(d *appsv1.Deployment) {
				d.Spec.Template.Spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{SecretRef: secret}}
			})
		},
	} {
		c := withSleeper(t, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()})
		change(c)
		resources := []string{sleeping.Deployments}
		if len(ct.List[*corev1.Service](c)) > 0 {
			resources = append(resources, "services")
		}
		for _, resource := range resources {
			findingWith(t, c, nil, resource, text)
			x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
			o, _ := x.View.Get(fsm.Key{Resource: resource, Namespace: "default", Name: "mine"})
			if notes := strings.Join(x.Examine(t.Context(), o).Notes, "\n"); strings.Contains(notes, "wakes") {
				t.Errorf("%s: %s, but the notes promise a wake: %s", resource, text, notes)
			}
		}
	}
}

func TestADeletedImageWouldKeepAnAppFromWaking(t *testing.T) {
	const image = "holt.local/default/shop:1"
	digest := "sha256:" + strings.Repeat("0", 64)
	push := func(c *ct.Cluster) {
		c.Put(&images.Manifest{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: images.ManifestName("shop", digest)}})
		c.Put(&images.Tag{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "shop:1"}, Spec: images.TagSpec{Digest: digest}})
	}
	cache := func(c *ct.Cluster) {
		ct.EditStatus(c, "n1", func(n *corev1.Node) { n.Status.Images = []corev1.ContainerImage{{Names: []string{image}}} })
	}
	for name, test := range map[string]struct {
		prepare    func(*ct.Cluster)
		policy     corev1.PullPolicy
		couldStart bool
	}{
		"pushed":                       {push, corev1.PullAlways, true},
		"nowhere":                      {func(*ct.Cluster) {}, corev1.PullIfNotPresent, false},
		"on a node":                    {cache, corev1.PullIfNotPresent, true},
		"on a node, but always pulled": {cache, corev1.PullAlways, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := withSleeper(t, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()})
			ct.Edit(c, "mine", func(d *appsv1.Deployment) {
				d.Spec.Template.Spec.Containers[0].Image = image
				d.Spec.Template.Spec.Containers[0].ImagePullPolicy = test.policy
			})
			test.prepare(c)
			if got := nextPodCouldStart(t, c, diagnosis.Config{}); got != test.couldStart {
				t.Fatalf("the next pod could start: %v, want %v", got, test.couldStart)
			}
			if !test.couldStart {
				findingWith(t, c, nil, sleeping.Deployments, image+" is not in the cluster's registry, so the app could not wake")
			}
		})
	}
}

func TestADeletedImageVolumeWouldKeepAnAppFromWaking(t *testing.T) {
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()})
	source := corev1.VolumeSource{Image: &corev1.ImageVolumeSource{Reference: "holt.local/default/assets:1"}}
	ct.Edit(c, "mine", func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: "assets", VolumeSource: source}}
	})
	findingWith(t, c, nil, sleeping.Deployments, "assets:1 is not in the cluster's registry")
}

func TestAnEphemeralVolumeNeedsItsClassToWake(t *testing.T) {
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Awake, Since: time.Now()})
	claim := &corev1.PersistentVolumeClaimTemplate{Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: new("gone")}}
	source := corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: claim}}
	ct.Edit(c, "mine", func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: "tmp", VolumeSource: source}}
	})
	if nextPodCouldStart(t, c, diagnosis.Config{}) {
		t.Error("the next pod could start without the StorageClass")
	}
}

func TestThePVCsOfAllReplicasAreChecked(t *testing.T) {
	const firstOrdinal = 5
	const existing = 150
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Awake})
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db"}, Spec: appsv1.StatefulSetSpec{
		Replicas: new(int32(existing)), Ordinals: &appsv1.StatefulSetOrdinals{Start: firstOrdinal}, Template: ct.Template(nil, "db"),
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}}}}}
	appsleep.SetStatus(set, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()})
	c.Put(set)
	var last *corev1.PersistentVolumeClaim
	for replica := range existing {
		last = &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("data-db-", firstOrdinal+replica)}}
		c.Put(last)
	}
	couldStart := func() bool {
		x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
		app, _ := x.View.Get(fsm.Key{Resource: sleeping.StatefulSets, Namespace: "default", Name: "db"})
		return x.NextPodCouldStart(t.Context(), app)
	}
	if !couldStart() {
		t.Fatal("the next pod could not start, although no PVC is being deleted")
	}
	last.DeletionTimestamp = new(metav1.Now())
	c.Put(last)
	if couldStart() {
		t.Errorf("the next pod could start, although %s is being deleted", last.Name)
	}

	last.DeletionTimestamp = nil
	c.Put(last)
	set.Spec.Replicas = new(int32(math.MaxInt32))
	c.Put(set)
	if couldStart() { // this must not take a step for each replica
		t.Error("the next pod could start, although PVCs are missing")
	}
}

func TestTheNextPodIsCheckedAsAdmissionCompletesIt(t *testing.T) {
	for name, test := range map[string]struct {
		complete   func(*corev1.PodSpec)
		couldStart bool
	}{
		"unchanged": {func(*corev1.PodSpec) {}, true},
		"a default above the quota": {func(spec *corev1.PodSpec) {
			spec.Containers[0].Resources.Limits[corev1.ResourceMemory] = resource.MustParse("512Mi")
		}, false},
		"a selector": {func(spec *corev1.PodSpec) { spec.NodeSelector = map[string]string{"disk": "ssd"} }, false},
	} {
		c := withSleeper(t, appsleep.Status{Phase: appsleep.Awake, Since: time.Now()})
		hard := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("1"), corev1.ResourceLimitsMemory: resource.MustParse("256Mi")}
		c.Put(&corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "full"}, Spec: corev1.ResourceQuotaSpec{Hard: hard},
			Status: corev1.ResourceQuotaStatus{Hard: hard, Used: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("1")}}})
		tryPod := func(_ context.Context, _ fsm.View, pod *corev1.Pod) (*corev1.Pod, error) {
			if pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey] == "" {
				t.Errorf("%s: the pod lacks the label of its ReplicaSet", name)
			}
			pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("64Mi")}
			test.complete(&pod.Spec)
			return pod, nil
		}
		if got := nextPodCouldStart(t, c, diagnosis.Config{TryPod: tryPod}); got != test.couldStart {
			t.Errorf("%s: the next pod could start: %v, want %v", name, got, test.couldStart)
		}
	}
}

func TestASleepingAppWhosePodsStillRun(t *testing.T) {
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Awake})
	ct.EditStatus(c, "mine", func(d *appsv1.Deployment) {
		appsleep.SetStatus(d, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now().Add(-time.Minute)})
	})
	findingWith(t, c, nil, sleeping.Deployments, "its pods have not been deleted")
}

func TestFullServersWouldKeepAnAppFromWaking(t *testing.T) {
	for _, phase := range []appsleep.Phase{appsleep.Awake, appsleep.Asleep} {
		c := withSleeper(t, appsleep.Status{Phase: phase, Since: time.Now()})
		for _, isLow := range []bool{false, true} {
			cfg := diagnosis.Config{ReserveIsLow: func() bool { return isLow }}
			if got := nextPodCouldStart(t, c, cfg); got == isLow {
				t.Errorf("%s, with a low reserve %v: the next pod could start: %v", phase, isLow, got)
			}
		}
	}
}

func nextPodCouldStart(t *testing.T, c *ct.Cluster, cfg diagnosis.Config) bool {
	x := diagnosis.Examiner{Config: cfg, View: c.Store.View(), Now: time.Now()}
	app, _ := x.View.Get(fsm.Key{Resource: sleeping.Deployments, Namespace: "default", Name: "mine"})
	return x.NextPodCouldStart(t.Context(), app)
}

func TestAWakeThatOutlastedItsClientsIsAWarningForAnHour(t *testing.T) {
	status := appsleep.Status{Phase: appsleep.Asleep, Since: time.Now(), WakeWasTooSlow: true,
		LastWake: "woken by a request, and was ready after 70s", WokenAt: time.Now().Add(-2 * time.Minute)}
	c := withSleeper(t, status)
	findingWith(t, c, nil, sleeping.Deployments, "its last wake took longer than the 60s")
	findingWith(t, c, nil, "services", "its last wake took longer than the 60s")

	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now().Add(time.Hour)}
	o, _ := x.View.Get(fsm.Key{Resource: sleeping.Deployments, Namespace: "default", Name: "mine"})
	if findings := x.Examine(t.Context(), o).Findings; len(findings) > 0 {
		t.Errorf("an hour later, the findings are %+v", findings)
	}
}

func TestAFullQuotaWouldKeepAnAppFromWaking(t *testing.T) {
	c := withSleeper(t, appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()})
	hard := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("0")}
	c.Create(&corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "small"}, Spec: corev1.ResourceQuotaSpec{Hard: hard}})
	findingWith(t, c, nil, sleeping.Deployments, "has no room for another pod (0 of 0 pods), so the app could not wake")
}

func TestWhyAnAppCannotSleep(t *testing.T) {
	c := withSleeper(t, appsleep.Status{Phase: appsleep.CannotSleep, Since: time.Now(), Detail: "it has a UDP port; remove that port"})
	f := findingWith(t, c, nil, sleeping.Deployments, "cannot sleep: it has a UDP port")
	if f.Next != "remove that port, or remove the annotation holt.dev/sleep-after" {
		t.Errorf("the next step is %q", f.Next)
	}
}

func TestAnAutoscalerSaysThatSleepHasPausedIt(t *testing.T) {
	const message = "scaling is paused while the target is asleep"
	c := ct.New(t)
	autoscaler := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}}
	autoscaler.Status.Conditions = []autoscalingv2.HorizontalPodAutoscalerCondition{
		{Type: autoscalingv2.ScalingActive, Status: corev1.ConditionUnknown, Reason: "TargetAsleep", Message: message}}
	c.Put(autoscaler)
	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
	o, _ := x.View.Get(fsm.Key{Resource: holtapi.Autoscalers, Namespace: "default", Name: "mine"})
	if d := x.Examine(t.Context(), o); len(d.Findings) > 0 || !slices.Contains(d.Notes, message) {
		t.Errorf("got %+v", d)
	}
}
