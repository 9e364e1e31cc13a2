package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

// BenchmarkDecision places 5,000 pods on 5,000 nodes and reports what one decision takes, without what the writes take.
func BenchmarkDecision(b *testing.B) {
	web := &metav1.LabelSelector{MatchLabels: map[string]string{"app": "web"}}
	for name, change := range map[string]func(*corev1.Pod){
		"plain": func(*corev1.Pod) {},
		"owned": func(p *corev1.Pod) {
			yes := true
			p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "web", UID: "u", Controller: &yes}}
		},
		"anti-affinity": func(p *corev1.Pod) {
			p.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
				RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{TopologyKey: corev1.LabelHostname, LabelSelector: web}}}}
		},
		"zone-spread": func(p *corev1.Pod) {
			p.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{MaxSkew: 1, TopologyKey: zone,
				WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: web}}
		},
	} {
		b.Run(name, func(b *testing.B) { decide(b, 5000, 5000, change) })
	}
}

// decide places all pods, through the real writer and store; only the plans are timed.
func decide(b *testing.B, nodes, pods int, change func(*corev1.Pod)) {
	var took time.Duration
	for range b.N {
		b.StopTimer()
		c := ct.New(b)
		c.Now = time.Now()
		for i := range nodes {
			n := ct.Node(fmt.Sprintf("n%04d", i), 110, c.Now)
			n.Labels[zone] = fmt.Sprint(i % 3)
			c.Create(n)
		}
		ctl := scheduler.New()
		plan := ctl.Plan
		ctl.Plan = func(v fsm.View, k fsm.Key, now time.Time) controllers.Plan {
			b.StartTimer()
			defer b.StopTimer()
			began := time.Now()
			p := plan(v, k, now)
			took += time.Since(began)
			return p
		}
		loop := c.Loop(ctl)
		loop.Step() // the cache is built once
		took = 0
		for i := range pods {
			p := ct.Pod(fmt.Sprintf("p%04d", i), map[string]string{"app": "web"})
			asks("100m")(p)
			change(p)
			c.Create(p)
		}
		for len(loop.Step()) > 0 {
		}
		b.StartTimer()
	}
	b.ReportMetric(float64(took.Nanoseconds())/float64(pods), "ns/decision")
}

// BenchmarkDevices places 1,000 pods with a claim each on 1,000 nodes with 8 devices, and includes the writes.
func BenchmarkDevices(b *testing.B) {
	for range b.N {
		b.StopTimer()
		w := deviceWorld(b)
		for i := range 1000 {
			name := fmt.Sprint("n", i)
			w.node(name)
			w.Create(gpus(name, 8))
			w.gpuPod(fmt.Sprint("p", i))
		}
		b.StartTimer()
		w.stepUntil("the last pod", func() bool { return w.on("p999") != "" })
	}
}

// BenchmarkVolumes places a pod whose volume is to be made, among many nodes and volumes that others have.
func BenchmarkVolumes(b *testing.B) {
	w := newWorld(b)
	wait := storagev1.VolumeBindingWaitForFirstConsumer
	w.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "local"}, Provisioner: localvolume.Provisioner, VolumeBindingMode: &wait})
	for i := range 1000 {
		name := fmt.Sprint("n", i)
		w.node(name)
		taken := volumeAt(name, name, "local")
		taken.Spec.ClaimRef = &corev1.ObjectReference{Kind: "PersistentVolumeClaim", Namespace: "default", Name: name, UID: "other"}
		w.Create(taken)
	}
	w.Create(claimOf("data", "local", corev1.ReadWriteOnce), podUsing("p", "data"))
	for b.Loop() {
		w.Loop(scheduler.New()).Plan(w.Store.View(), fsm.Key{}, w.Now)
	}
}

// BenchmarkPreemption finds room for 20 important pods with a rule about others, on nodes that are full.
func BenchmarkPreemption(b *testing.B) {
	const important = 20
	for _, nodes := range []int{500, 1000, 2000} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			w := newWorld(b)
			for i := range nodes {
				name := fmt.Sprintf("n%04d", i)
				w.node(name, in(fmt.Sprint(i%3)))
				for j := range 4 {
					w.pod(fmt.Sprint(name, "-", j), asks("1"), func(p *corev1.Pod) { p.Spec.NodeName = name })
				}
			}
			for i := range important {
				w.pod(fmt.Sprint("high", i), asks("2"), spread, func(p *corev1.Pod) { p.Spec.Priority = new(int32(1)) })
			}
			for b.Loop() {
				w.Loop(scheduler.New()).Plan(w.Store.View(), fsm.Key{}, w.Now)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/important, "ns/pod")
		})
	}
}

// BenchmarkAfterChurn places a pod with a rule about its host where 5,000 nodes have come and gone.
func BenchmarkAfterChurn(b *testing.B) {
	w := newWorld(b)
	w.node("stays")
	place := func(name string) {
		w.pod(name, spread, func(p *corev1.Pod) { p.Spec.TopologySpreadConstraints[0].TopologyKey = corev1.LabelHostname })
		b.StartTimer()
		w.loop.Step()
		b.StopTimer()
		w.Remove(ct.Get[*corev1.Pod](w.Cluster, name))
		w.loop.Step()
	}
	place("first")
	for i := range 5000 {
		name := fmt.Sprint("n", i)
		w.node(name)
		w.loop.Step()
		w.Remove(ct.Get[*corev1.Node](w.Cluster, name))
		w.loop.Step()
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		place(fmt.Sprint("p", i))
	}
}

// BenchmarkFreeVolumes places a pod that gets one of many volumes, each of which can be reached from one node.
func BenchmarkFreeVolumes(b *testing.B) {
	w := newWorld(b)
	wait := storagev1.VolumeBindingWaitForFirstConsumer
	w.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "hand"}, Provisioner: volumeutil.NoProvisioner, VolumeBindingMode: &wait})
	for i := range 1000 {
		name := fmt.Sprint("n", i)
		w.node(name)
		w.Create(volumeAt(name, name, "hand"))
		ct.EditStatus(w.Cluster, name, func(pv *corev1.PersistentVolume) { pv.Status.Phase = corev1.VolumeAvailable })
	}
	w.Create(claimOf("data", "hand", corev1.ReadWriteOnce), podUsing("p", "data"))
	for b.Loop() {
		w.Loop(scheduler.New()).Plan(w.Store.View(), fsm.Key{}, w.Now)
	}
}
