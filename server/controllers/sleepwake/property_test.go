package sleepwake_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// router routes the clients of a node as its proxy does, by the EndpointSlices that it has last read.
type router struct {
	*proxy
	endpoints []types.UID
	waiting   int64
	// connected has the pod of each connection.
	connected []types.UID
}

func (r *router) read(w *world) {
	r.mark = appsleep.MarkOf(w.slices())
	r.endpoints = nil
	for _, slice := range w.slices() {
		for _, e := range slice.Endpoints {
			if *e.Conditions.Ready && !r.mark.IsAsleep() {
				r.endpoints = append(r.endpoints, e.TargetRef.UID)
			}
		}
	}
}

// route connects the waiting clients, if there is an endpoint.
func (r *router) route() {
	for ; r.waiting > 0 && len(r.endpoints) > 0; r.waiting-- {
		r.connected = append(r.connected, r.endpoints[0])
	}
	r.open = r.waiting + int64(len(r.connected))
}

// TestNoClientIsLost runs controllers, nodes, clients and elections in a random order.
func TestNoClientIsLost(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			forBothKinds(t, func(w *world) { race(w, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func race(w *world, random *rand.Rand) {
	w.edit(func(meta *metav1.ObjectMeta, _ *int32, _ *corev1.PodTemplateSpec) {
		meta.Annotations[appsleep.Annotation] = "1s"
	})
	w.settle()
	routers := []*router{{proxy: w.proxies["n1"]}, {proxy: w.proxies["n2"]}}
	for _, r := range routers {
		r.read(w)
	}
	sleeps := 0
	for step := range 3000 {
		r := routers[random.IntN(len(routers))]
		before := w.app().Status.Phase
		switch n := random.IntN(100); {
		case n < 20:
			w.loops[0].Step()
		case n < 50:
			w.loops[random.IntN(len(w.loops))].Step()
		case n < 56:
			w.kubelet.Work()
		case n < 68:
			r.read(w)
		case n < 80:
			time.Sleep(time.Duration(random.IntN(800)) * time.Millisecond)
		case n == 80 && before.HoldsClients(): // a client of an app that is awake would only delay the next race
			r.waiting++
		case n < 90 && r.waiting > 0 && r.mark.IsAsleep():
			w.requestWake()
		case n < 99 && len(r.connected) > 0 && random.IntN(3) == 0:
			r.connected = r.connected[1:]
			r.lastUsed = time.Now()
		case n == 99:
			w.elect()
		}
		synctest.Wait()
		r.route()

		if before != appsleep.Asleep && w.app().Status.Phase == appsleep.Asleep {
			sleeps++
		}
		for _, pod := range slices.Concat(routers[0].connected, routers[1].connected) {
			isActive := slices.ContainsFunc(w.activePods(), func(p *corev1.Pod) bool { return p.UID == pod })
			if !isActive || w.app().Status.Phase == appsleep.Asleep {
				w.t.Fatalf("step %d: a client is connected to a pod that stops; the status is %+v", step, w.app().Status)
			}
		}
	}
	if sleeps == 0 {
		w.t.Error("the app never slept")
	}
	w.requestWake()
	w.settle()
	w.wantPods("v1 v1")
	for _, claim := range ct.List[*corev1.PersistentVolumeClaim](w.Cluster) {
		if owner := metav1.GetControllerOf(claim); owner.Kind == "Pod" {
			w.t.Errorf("the claim %s would be deleted with its pod", claim.Name)
		}
	}
}
