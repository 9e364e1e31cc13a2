package pods_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/status"
)

// nodeSource has a Node in its cache and another one in the API. The first read of the API fails.
type nodeSource struct {
	cached, current *corev1.Node
	first           sync.Once
}

func (s *nodeSource) Cached() *corev1.Node { return s.cached }

func (s *nodeSource) Read(context.Context) (node *corev1.Node, err error) {
	node = s.current
	s.first.Do(func() {
		node = nil
		err = apierrors.NewServiceUnavailable("no leader")
	})
	return node, err
}

func nodeIn(zone string, noExecute ...string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"zone": zone}}}
	for _, key := range noExecute {
		n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: key, Effect: corev1.TaintEffectNoExecute})
	}
	return n
}

func (n *node) restartWith(cached, current *corev1.Node) {
	n.stop()
	n.nodes = &nodeSource{cached: cached, current: current}
	n.start()
}

func twoCPUs(c *pods.Config) { c.Capacity = amounts("2", "4Gi") }

// demanding makes a pod for zone a. Port 0 is no host port.
func demanding(name, cpu string, port int32) *corev1.Pod {
	c := container("main", "sleep")
	c.Resources.Requests = amounts(cpu, "16Mi")
	c.Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: port}}
	pod := newPod(name, c)
	pod.Spec.NodeSelector = map[string]string{"zone": "a"}
	return pod
}

func (n *node) wantRejected(name, reason string) {
	n.Helper()
	s := n.waitPod(name, "decided", func(p *corev1.Pod) bool { return p.Status.Phase != corev1.PodPending }).Status
	if s.Phase != corev1.PodFailed || s.Reason != reason || !strings.HasPrefix(s.Message, "Pod was rejected: ") || s.PodIP != "" {
		n.Errorf("%s is %s, %q: %q; want it rejected with %s", name, s.Phase, s.Reason, s.Message, reason)
	}
}

func TestAdmissionRejectsPodsThatDoNotFit(t *testing.T) {
	t.Parallel()
	n := newNode(t, twoCPUs)
	n.restartWith(nodeIn("a"), nodeIn("a"))
	n.api.create(demanding("first", "1", 8080))
	n.waitReady("first")
	elsewhere := demanding("elsewhere", "1", 0)
	elsewhere.Spec.NodeSelector["zone"] = "b"
	for reason, pod := range map[string]*corev1.Pod{
		"NodePorts": demanding("port", "1", 8080), "OutOfcpu": demanding("large", "1001m", 8081), "NodeAffinity": elsewhere,
	} {
		n.api.create(pod)
		n.wantRejected(pod.Name, reason)
	}
	n.api.create(demanding("last", "1", 8081)) // rejected pods hold nothing
	n.waitReady("last")
	n.api.create(asStatic(demanding("static", "1", 0)))
	n.waitReady("static")
}

func TestAdmissionDoesNotTrustAStaleNode(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	for name, cached := range map[string]*corev1.Node{"label": nodeIn("b"), "taint": nodeIn("a", "repair"), "missing": nil} {
		n.restartWith(cached, nodeIn("a", corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable))
		n.api.create(demanding(name, "1", 0))
		n.waitReady(name)
	}
}

func TestAdmissionSparesPodsThatHaveRun(t *testing.T) {
	t.Parallel()
	n := newNode(t, twoCPUs)
	n.api.create(demanding("old", "2", 0))
	n.waitReady("old")
	n.cfg.Capacity = amounts("1", "4Gi")
	n.restartWith(nodeIn("a", "repair"), nodeIn("a", "repair"))
	lost := demanding("record-lost", "2", 0)
	lost.Status.Phase = corev1.PodRunning
	n.api.create(lost)
	n.waitReady("record-lost")
	n.api.create(demanding("new", "0", 0))
	n.wantRejected("new", "TaintToleration")
	n.api.change("old", func(p *corev1.Pod) { p.Generation = 2 })
	old := n.waitPod("old", "synced", func(p *corev1.Pod) bool { return p.Status.ObservedGeneration == 2 })
	if s := old.Status.ContainerStatuses[0]; !s.Ready || s.RestartCount != 0 || n.api.hasEvent("Killing") {
		t.Errorf("status %+v, events %v", s, n.api.eventList())
	}
}

func TestAdmissionWaitsForThePortOfAPredecessor(t *testing.T) {
	t.Parallel()
	n := newNode(t, twoCPUs, func(c *pods.Config) { c.Timing.ForcedGrace = time.Hour })
	old := demanding("old", "2", 8080)
	old.Spec.Containers[0].Args = []string{"stubborn"}
	n.api.create(old)
	n.waitReady("old")
	n.waitHandler("old")
	n.api.remove("old")
	n.api.create(demanding("port", "1", 8080))
	n.api.create(demanding("room", "1", 0))
	n.waitReady("room")
	n.await("the pod to wait", func() bool { return n.api.hasEvent("HostPortBusy") })
	if s := n.api.get("port").Status; s.Phase != corev1.PodPending || s.PodIP != "" {
		t.Errorf("status %+v while the port is taken", s)
	}
	n.End(old.UID, status.Failure{}, 0)
	n.waitReady("port")
	for _, name := range []string{"port", "room"} { // the clean-up would give them an hour
		n.api.delete(name, 1)
		n.waitGone(name)
	}
}

// The pods arrive while the agent is away, so all their workers start at once.
func TestAdmissionPrefersTheScheduledPod(t *testing.T) {
	t.Parallel()
	n := newNode(t, twoCPUs)
	n.api.create(demanding("resizing", "1", 0))
	n.waitReady("resizing")
	n.stop()
	n.api.change("resizing", func(p *corev1.Pod) { p.Spec.Containers[0].Resources.Requests = amounts("64", "16Mi") })
	const byHand = 8
	for i := range byHand {
		pod := demanding(fmt.Sprint("hand-", i), "1", 0)
		pod.Status.Conditions = nil
		n.api.create(pod)
	}
	n.api.create(demanding("scheduled", "1", 0))
	n.start()
	for i := range byHand {
		n.wantRejected(fmt.Sprint("hand-", i), "OutOfcpu")
	}
	n.waitReady("scheduled")
}

// A restore removes the pods that are newer than its backup, and their controllers replace them at once.
func TestAdmissionWaitsForARemovedPodWithTheSameClaim(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.Timing.ForcedGrace = time.Hour })
	withClaim := func(name, claim, command string) *corev1.Pod {
		n.api.give(claim, &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{
			Local: &corev1.LocalVolumeSource{Path: t.TempDir()}}}})
		pod := newPod(name, container("main", command))
		pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}}}
		return pod
	}
	old := withClaim("old", "data", "stubborn")
	n.api.create(old)
	n.waitReady("old")
	n.waitHandler("old")
	n.api.remove("old")
	restored := withClaim("restored", "data", "sleep")
	restored.Status.Phase = corev1.PodRunning // as it was in the backup
	n.api.create(restored)
	n.api.create(withClaim("new", "data", "sleep"))
	n.api.create(withClaim("unrelated", "other", "sleep"))
	n.waitReady("unrelated")
	n.await("the pods to wait", func() bool { return n.api.hasEvent("VolumeBusy") })
	for _, name := range []string{"restored", "new"} {
		if ip := n.api.get(name).Status.PodIP; ip != "" {
			t.Errorf("pod %s has started with the address %s while the removed pod is running", name, ip)
		}
	}
	n.End(old.UID, status.Failure{}, 0)
	for _, name := range []string{"restored", "new", "unrelated"} { // the clean-up would give them an hour
		n.waitReady(name)
		n.api.delete(name, 1)
		n.waitGone(name)
	}
}
