package replicatedvolume_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/replicatedvolume"
)

const size = 1 << 20

// world has the claim "data" with Current copies on the nodes a and b. Node a is the primary.
type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func newWorld(t *testing.T) *world {
	w := &world{Cluster: ct.New(t), t: t}
	w.Now = time.Now().Truncate(time.Second)
	w.addNode("a", copies.Offer{Bytes: size})
	w.addNode("b", copies.Offer{Bytes: size})
	w.addRecord("v", "a", "b")
	w.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "data", UID: "data"},
		Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"}})
	w.Put(&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
		ClaimRef:               &corev1.ObjectReference{Namespace: "default", Name: "data", UID: "data"},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: "v"}}}})
	w.loop = w.Loop(replicatedvolume.New())
	return w
}

func (w *world) addRecord(name, primary, standby string) {
	w.Create(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: copies.Spec{Request: size, Capacity: size, FSType: "ext4",
		Mirror: &copies.Mirror{Primary: primary, Port: 17000},
		Copies: []copies.Copy{{Node: primary, ID: 1, State: copies.Current, Size: size}, {Node: standby, ID: 2, State: copies.Current, Size: size}}}})
}

func (w *world) addNode(name string, offer copies.Offer) {
	text, err := json.Marshal(offer)
	testkit.Must(w.t, err)
	node := ct.Node(name, 10, w.Now.Add(-time.Hour))
	node.Annotations = map[string]string{copies.OfferAnnotation: string(text)}
	w.Put(node)
}

func (w *world) setReady(node string, status corev1.ConditionStatus) {
	ct.EditStatus(w.Cluster, node, func(n *corev1.Node) {
		n.Status.Conditions[0].Status = status
		n.Status.Conditions[0].LastTransitionTime = metav1.NewTime(w.Now)
	})
}

func (w *world) lose(node string) { w.setReady(node, corev1.ConditionUnknown) }

// addPod adds a ready replica that uses the claim.
func (w *world) addPod(name, node string) {
	pod := ct.Pod(name, map[string]string{"app": "db"})
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(&metav1.ObjectMeta{Name: "db", UID: "db"}, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))}
	pod.Spec.NodeName = node
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	w.Create(pod)
	w.Kubelet("").Turn(w.pod(name))
}

// addUser adds the pod "old", for which node a has opened the volume.
func (w *world) addUser() {
	w.addPod("old", "a")
	w.edit(func(s *copies.Spec) { s.Mirror.InUse = true })
}

func (w *world) pod(name string) *corev1.Pod { return ct.Get[*corev1.Pod](w.Cluster, name) }

func (w *world) spec() *copies.Spec { return &ct.Get[*copies.VolumeCopies](w.Cluster, "v").Spec }

func (w *world) edit(change func(*copies.Spec)) {
	ct.Edit(w.Cluster, "v", func(r *copies.VolumeCopies) { change(&r.Spec) })
}

// want settles, and compares the copies. A star marks the primary.
func (w *world) want(state string) {
	w.t.Helper()
	w.Settle(nil, w.loop)
	w.Idle(w.loop)
	s := w.spec()
	var all []string
	for _, c := range s.Copies {
		all = append(all, fmt.Sprint(map[bool]string{true: "*"}[c.Node == s.Mirror.Primary], c.Node, c.ID, "=", c.State))
	}
	if got := strings.Join(all, " "); got != state {
		w.t.Fatalf("the copies are %q, want %q", got, state)
	}
}

func (w *world) pass(d time.Duration) { w.Now = w.Now.Add(d) }

func (w *world) wantEvent(reason, text string) {
	w.t.Helper()
	events := ct.List[*corev1.Event](w.Cluster)
	if !slices.ContainsFunc(events, func(e *corev1.Event) bool {
		return e.InvolvedObject.Name == "data" && e.Reason == reason && strings.Contains(e.Message, text)
	}) {
		w.t.Fatalf("the claim has no Event %s with %q: %v", reason, text, events)
	}
}

func (w *world) wantEvicted(name string, want bool) {
	w.t.Helper()
	w.Settle(nil, w.loop)
	if got := w.pod(name).DeletionTimestamp != nil; got != want {
		w.t.Fatalf("pod %s is evicted: %v", name, got)
	}
}
