package observer_test

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis/overview"
)

func keyOf(resource, name string) fsm.Key {
	return fsm.Key{Resource: resource, Namespace: "default", Name: name}
}

func (w *world) evict() {
	pod := w.pods()[0]
	pod.Status.Phase = corev1.PodFailed
	pod.Status.Reason = "Evicted"
	pod.Status.Message = `Usage of EmptyDir volume "cache" exceeds the limit "1Mi".`
	controllertest.SetReady(pod, false, time.Now())
	w.Put(pod)
}

func TestALoopOfEvictionsIsAProblemWhileAllPodsAreReady(t *testing.T) {
	withShop(t, func(w *world) {
		w.evict()
		w.elapse(time.Minute)
		w.wantProblems()
		w.evict()
		w.elapse(time.Minute)
		w.wantProblems(`^error degraded deployment/shop: 2/2 ready, but its pods keep being evicted \(2 in .*EmptyDir.* \| raise the sizeLimit`)
		w.elapse(2 * time.Minute)
		w.wantProblems()
	})
}

func TestOnlyUnwantedReplacementsCount(t *testing.T) {
	withShop(t, func(w *world) {
		for i := range 5 {
			w.SetImage("shop", fmt.Sprint("shop:", i+2))
			w.elapse(20 * time.Second)
		}
		w.wantProblems()
		deleteThree := func() {
			for range 3 {
				w.as("chaos", func() { w.Delete(w.pods()[0]) })
				w.elapse(20 * time.Second)
			}
		}
		setCordon := func(on bool) {
			controllertest.Edit(w.Cluster.Cluster, "n1", func(n *corev1.Node) { n.Spec.Unschedulable = on })
		}
		setCordon(true)
		deleteThree()
		setCordon(false)
		w.wantProblems()
		deleteThree()
		w.wantProblems("its pods keep being replaced .* was deleted or evicted by chaos")
	})
}

func TestWhatTheNextPodWouldLack(t *testing.T) {
	const risk = "^warning at-risk deployment/shop: 2/2 ready: "
	for want, breakIt := range map[string]func(*world){
		`secret/db: does not exist, so the next pod could not start .* do not restart .* deleted by "ann"`: func(w *world) {
			w.Delete(controllertest.Get[*corev1.Secret](w.Cluster.Cluster, "db"))
		},
		"secret/db: has no key password": func(w *world) {
			controllertest.Edit(w.Cluster.Cluster, "db", func(s *corev1.Secret) { s.Data = nil })
		},
		`its pod template violates PodSecurity "restricted:latest"`: func(w *world) {
			w.Put(w.Object("namespaces", "/default", `metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}`))
		},
		`resourcequota/q: is exceeded \(2 of 1 pods\)`: func(w *world) {
			w.Put(w.Object("resourcequotas", "default/q", `status: {hard: {pods: 1, services: 0}, used: {pods: 2, services: 1}}`))
		},
	} {
		withShop(t, func(w *world) {
			w.as("ann", func() { breakIt(w) })
			w.elapse(time.Second)
			w.wantProblems(risk + want)
		})
	}
}

func TestAViewerDoesNotLearnWhetherASecretExists(t *testing.T) {
	withShop(t, func(w *world) {
		viewer := w.tenant(consoletest.ViewResources...)
		before := w.why(deployments, "shop", viewer)
		w.Delete(controllertest.Get[*corev1.Secret](w.Cluster.Cluster, "db"))
		w.elapse(time.Second)
		if after := w.why(deployments, "shop", viewer); after != before {
			w.t.Errorf("before the deletion:\n%s\nafter it:\n%s", before, after)
		}
	})
}

func TestMemoryThatIsAboutToRunOut(t *testing.T) {
	withShop(t, func(w *world) {
		pod := w.pods()[0]
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", Ready: true,
			State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}}}
		w.Put(pod)
		measure := func(mebibytes uint64) {
			memory := &nodestats.Memory{RSSBytes: new(mebibytes << 20), WorkingSetBytes: new(uint64(64 << 20))}
			w.mu.Lock()
			w.summary.Pods = []nodestats.Pod{{PodRef: nodestats.PodRef{UID: pod.UID}, Containers: []nodestats.Container{{Name: "main", Memory: memory}}}}
			w.mu.Unlock()
			w.elapse(70 * time.Second)
		}
		measure(60)
		w.wantProblems("^warning at-risk deployment/shop: .* container main is using 93% of its memory limit of 64Mi")
		measure(30)
		w.wantProblems()
	})
}

func TestReplicasOnOneNode(t *testing.T) {
	withShop(t, func(w *world) {
		w.AddNode("n2")
		w.wantProblems(`all 2 replicas run on node n1, although other nodes would fit .*\(advisory\)$`)
		controllertest.Edit(w.Cluster.Cluster, "n2", func(n *corev1.Node) {
			n.Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
		})
		w.wantProblems()
	})
}

func TestAWarningThatIsRepeated(t *testing.T) {
	withShop(t, func(w *world) {
		pod := w.pods()[0]
		warn := func(first, last time.Time) { w.warn("Unhealthy", "Liveness probe failed: timeout", first, last) }
		warn(pod.CreationTimestamp.Add(-5*time.Minute), pod.CreationTimestamp.Time) // before the pod became ready
		w.wantProblems()
		warn(pod.CreationTimestamp.Time, time.Now()) // one failure since then
		w.wantProblems()
		warn(time.Now().Add(-time.Minute), time.Now())
		w.wantProblems("^warning at-risk deployment/shop: .* has had the warning Unhealthy 6 times in 60s: Liveness probe failed")
		w.elapse(2 * time.Minute)
		w.wantProblems()
	})
}

func TestALostNodeExplainsItsEffects(t *testing.T) {
	withShop(t, func(w *world) {
		controllertest.EditStatus(w.Cluster.Cluster, "n1", func(n *corev1.Node) {
			n.Status.Conditions[0].Status = corev1.ConditionUnknown
			n.Status.Conditions[0].LastTransitionTime = metav1.Now()
		})
		for _, pod := range w.pods() {
			controllertest.SetReady(pod, false, time.Now())
			w.Put(pod)
		}
		w.elapse(time.Second)
		w.wantProblems("^error down node/n1: not ready [^<]*$", "^error down deployment/shop: .* <- /node/n1$", "ingress/shop: .* <- /node/n1$")
	})
}

func TestTheReportOfANamespace(t *testing.T) {
	withShop(t, func(w *world) {
		w.AddApp("foreign/secret-plan", 1)
		w.Run()
		w.Crash("foreign")
		w.Crash("default")
		in := w.input()
		in.WithLogs = false
		in.Namespace = "default"
		in.May = w.tenant(consoletest.ViewResources...)
		r := overview.Build(w.t.Context(), in).Overview
		w.match(&r, "^error degraded deployment/shop: 1/2 ready: .*OOMKilled")
		consoletest.Equal(w.t, "counts", []int{r.Pods.Total, r.Workloads.Total, r.Sites.Total, r.Nodes.Total}, []int{2, 1, 1, 0})
		in.May = w.tenant("services")
		w.match(&overview.Build(w.t.Context(), in).Overview)
	})
}

func TestPodsThatStillUseAnOldValue(t *testing.T) {
	withShop(t, func(w *world) {
		setKey := func(key string) {
			controllertest.Edit(w.Cluster.Cluster, "db", func(s *corev1.Secret) { s.Data[key] = []byte("new") })
			w.elapse(2 * time.Minute)
		}
		setKey("unused")
		w.wantProblems()
		setKey("password")
		w.wantProblems(`secret/db: has changed since pod shop-.* started, so the pod still uses the old value .*\(advisory\)$`)
		controllertest.Edit(w.Cluster.Cluster, "db", func(s *corev1.Secret) { s.Data["password"] = []byte("old") })
		w.elapse(2 * time.Minute)
		w.wantProblems(`so the pod may still use an old value`)
		w.SetImage("shop", "shop:2")
		w.elapse(time.Second)
		w.wantProblems()
	})
}

func TestSettingsThatRarelyDoWhatWasMeant(t *testing.T) {
	withShop(t, func(w *world) {
		setEnv := func(env ...corev1.EnvVar) {
			w.editShop(func(spec *corev1.PodSpec) { spec.Containers[0].Env = env })
			w.elapse(time.Second)
		}
		host := corev1.EnvVar{Name: "HOST", Value: "db"}
		setEnv(corev1.EnvVar{Name: "URL", Value: "http://$(HOST)/"}, host)
		w.wantProblems(`the variable URL of container .* refers to \$\(HOST\), which is defined after it .*\(advisory\)$`)
		setEnv(corev1.EnvVar{Name: "URL", Value: "http://$$(HOST)/"}, host)
		w.wantProblems()
		setEnv(host, corev1.EnvVar{Name: "URL", Value: "http://$(HOST)/"})
		w.wantProblems()

		w.Add("networkpolicies.networking.k8s.io", "default/egress", `spec: {policyTypes: [Egress], egress: [{ports: [{port: 53, protocol: TCP}]}]}`)
		w.wantProblems(`networkpolicy/egress: blocks the pod's access to cluster DNS .*\(advisory\)$`)
		w.wantText(w.why("pods", w.pods()[0].Name, nil), true, "blocks the pod's access to cluster DNS")
	})
}

func TestAVolumeThatNoContainerMounts(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("persistentvolumeclaims", "default/data",
			`spec: {volumeName: data, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}, status: {phase: Bound}`)
		w.editShop(func(spec *corev1.PodSpec) {
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
			spec.Volumes = []corev1.Volume{{Name: "files", VolumeSource: source}}
		})
		w.elapse(time.Second)
		const unmounted = "no container mounts its volume files, so nothing is saved to persistentvolumeclaim/data"
		w.wantText(w.why("deployments.apps", "shop", nil), true, unmounted)
		w.editShop(func(spec *corev1.PodSpec) {
			spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "files", MountPath: "/data"}}
		})
		w.elapse(time.Second)
		w.wantText(w.why("deployments.apps", "shop", nil), false, unmounted)
	})
}

func TestAPodThatWaitsForAnotherScheduler(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("pods", "default/batch", `spec: {schedulerName: volcano, containers: [{name: c, image: i}]}, status: {phase: Pending}`)
		w.wantProblems("^warning progressing pod/batch: .*not scheduled yet")
		<-time.After(2 * time.Minute)
		w.wantProblems("^warning at-risk pod/batch: .*is waiting for the scheduler volcano, which is not part of Holt")
	})
}

func TestALostNodeDoesNotExplainOtherProblems(t *testing.T) {
	withShop(t, func(w *world) {
		lostAt := time.Now().UTC().Format(time.RFC3339)
		w.Add("nodes", "/n2", `status: {conditions: [{type: Ready, status: Unknown, lastTransitionTime: "`+lostAt+`"}]}`)
		w.Add("pods", "default/crashing", `spec: {nodeName: n1, restartPolicy: Never, containers: [{name: c, image: i}]},
			status: {phase: Running, containerStatuses: [{name: c, state: {terminated: {exitCode: 1}}}]}`)
		w.Add("pods", "default/queued", `spec: {containers: [{name: c, image: i}]}, status: {phase: Pending}`)
		w.setOutcome(shopSite, 9, "500", 9)
		<-time.After(time.Minute)
		const ownProblem = "[^<]*$"
		w.wantProblems("node/n2", "deployment/shop"+ownProblem, "pod/crashing"+ownProblem, "pod/queued"+ownProblem)
		w.setOutcome(shopSite, 9, nodestats.Unreachable, 9)
		<-time.After(30 * time.Second)
		w.wantProblems("node/n2", "deployment/shop.* <- /node/n2$", "pod/crashing"+ownProblem, "pod/queued"+ownProblem)
	})
}

func TestAPodThatKeepsBecomingUnready(t *testing.T) {
	withShop(t, func(w *world) {
		setReady := func(ready bool) {
			pod := w.pods()[0]
			controllertest.SetReady(pod, ready, time.Now())
			running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: pod.CreationTimestamp}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", Ready: ready, State: running}}
			w.Put(pod)
			<-time.After(20 * time.Second)
		}
		setReady(true)
		for range 3 {
			w.wantProblems()
			setReady(false)
			setReady(true)
		}
		w.wantProblems(`^error degraded deployment/shop: 2/2 ready: pod/.*: keeps becoming unready \(3 times in the last`)
		w.elapse(2 * time.Minute)
		w.wantProblems()
	})
}

func TestALostNodeExplainsOnlyAPodThatLacksANode(t *testing.T) {
	withShop(t, func(w *world) {
		lostAt := time.Now().UTC().Format(time.RFC3339)
		w.Add("nodes", "/n2", `status: {conditions: [{type: Ready, status: Unknown, lastTransitionTime: "`+lostAt+`"}]}`)
		unschedulable := corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable}
		for name, volumes := range map[string]string{"claimless": "[{name: v, persistentVolumeClaim: {claimName: gone}}]", "large": "[]"} {
			w.Add("pods", "default/"+name, `spec: {volumes: `+volumes+`, containers: [{name: c, image: i}]}`)
			controllertest.EditStatus(w.Cluster.Cluster, name, func(p *corev1.Pod) { p.Status.Conditions = []corev1.PodCondition{unschedulable} })
		}
		<-time.After(time.Minute)
		w.wantProblems("node/n2", "pod/claimless[^<]*$", "pod/large.* <- /node/n2$")
	})
}
