package sleepwake_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/endpointslice"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/sleepwake"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/objects/sleeping"
)

const idleTime = time.Minute

var webLabels = map[string]string{"app": "web"}

// world runs the real controllers in virtual time. It has the nodes n1 and n2, and an app and a Service that are both named web.
type world struct {
	*ct.Cluster
	t       *testing.T
	key     fsm.Key
	kubelet *ct.Kubelet
	waker   *sleepwake.Waker
	// loops begins with the sleep controller.
	loops []*ct.Loop
	// lacksSecret keeps the app's next pod from starting.
	lacksSecret bool

	mu        sync.Mutex // guards the proxies and the count against concurrent questions
	proxies   map[string]*proxy
	questions int
}

// proxy is what a node knows about the Service web.
type proxy struct {
	refused  bool
	mark     appsleep.Mark
	open     int64
	lastUsed time.Time
	isSilent bool
	// openToHeadless counts the requests of a site to any other Service.
	openToHeadless int64
	// openToPods counts each pod's clients that came through a former Service.
	openToPods int64
	// isStuck keeps the proxy from applying new marks.
	isStuck bool
}

func inWorld(t *testing.T, app fsm.Value, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		w := &world{Cluster: c, t: t, kubelet: c.Kubelet("n1"), proxies: map[string]*proxy{}}
		w.key = c.Kinds.Of(app).Key(metav1.NamespaceDefault, "web")
		w.addNode("n1")
		w.addNode("n2")
		c.Create(app, newService("web", "10.0.0.1"))
		w.elect()
		w.settle()
		test(w)
	})
}

// forBothKinds runs a test with a Deployment and with a StatefulSet.
func forBothKinds(t *testing.T, test func(*world)) {
	t.Run("Deployment", func(t *testing.T) { inWorld(t, newDeployment(), test) })
	t.Run("StatefulSet", func(t *testing.T) { inWorld(t, newStatefulSet(), test) })
}

func sleeperMeta() metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: "web", Annotations: map[string]string{appsleep.Annotation: "1m"}}
}

func newDeployment() *appsv1.Deployment {
	return &appsv1.Deployment{ObjectMeta: sleeperMeta(), Spec: appsv1.DeploymentSpec{
		Replicas: new(int32(2)), Selector: &metav1.LabelSelector{MatchLabels: webLabels}, Template: ct.Template(webLabels, "v1")}}
}

// newStatefulSet returns a set with the most destructive retention policy.
func newStatefulSet() *appsv1.StatefulSet {
	claim := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data"}}
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	return &appsv1.StatefulSet{ObjectMeta: sleeperMeta(), Spec: appsv1.StatefulSetSpec{
		Replicas: new(int32(2)), Selector: &metav1.LabelSelector{MatchLabels: webLabels}, Template: ct.Template(webLabels, "v1"),
		VolumeClaimTemplates:                 []corev1.PersistentVolumeClaim{claim},
		PersistentVolumeClaimRetentionPolicy: &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: "Delete", WhenScaled: "Delete"}}}
}

func newService(name, clusterIP string) *corev1.Service {
	return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.ServiceSpec{ClusterIP: clusterIP, Selector: webLabels, Ports: []corev1.ServicePort{{Port: 80}}}}
}

func (w *world) addNode(name string) *proxy {
	node := ct.Node(name, 100, time.Now())
	node.Annotations = map[string]string{localvolume.PathAnnotation: "/data"}
	w.Create(node)
	w.proxies[name] = &proxy{lastUsed: time.Now()}
	return w.proxies[name]
}

// elect replaces all controllers, as a new leader does.
func (w *world) elect() {
	w.waker = sleepwake.NewWaker(w.Store.View, w.Writer)
	nextPodCouldStart := func(fsm.View, *fsm.Object) bool { return !w.lacksSecret }
	sleep := sleepwake.New(w.t.Context(), w.waker, w.ask, nextPodCouldStart)
	w.loops = w.Loops(sleep, deployment.New(), replicaset.New(), statefulset.New(), endpointslice.New())
}

func (w *world) ask(_ context.Context, node *corev1.Node, targets []appsleep.Target) (all []appsleep.Activity, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.questions++
	p := w.proxies[node.Name]
	if p.isSilent {
		return nil, errors.New("no answer")
	}
	for _, target := range targets {
		activity := appsleep.Activity{Open: p.openToHeadless}
		if target.IsPod() {
			activity = appsleep.Activity{Open: p.openToPods}
		}
		if target.Name == "web" {
			activity = appsleep.Activity{Open: p.open, Idle: time.Since(p.lastUsed), Mark: p.mark, Refused: p.refused}
		}
		all = append(all, activity)
	}
	return all, nil
}

func (w *world) slices() []*discoveryv1.EndpointSlice {
	isOfOther := func(s *discoveryv1.EndpointSlice) bool { return s.Labels[discoveryv1.LabelServiceName] != "web" }
	return slices.DeleteFunc(ct.List[*discoveryv1.EndpointSlice](w.Cluster), isOfOther)
}

// settle lets everything happen that takes no time.
func (w *world) settle() {
	w.t.Helper()
	w.Settle(w.kubelet, w.loops...)
	synctest.Wait()
	for _, p := range w.proxies {
		if !p.isStuck {
			p.mark = appsleep.MarkOf(w.slices())
		}
	}
}

// runUntil goes from timer to timer, until the app is in the phase or the time is over.
func (w *world) runUntil(phase appsleep.Phase, limit time.Duration) {
	w.t.Helper()
	end := time.Now().Add(limit)
	w.settle()
	for time.Now().Before(end) && w.app().Status.Phase != phase {
		next := end
		for _, l := range w.loops {
			if at := l.Next(); !at.IsZero() && at.Before(next) {
				next = at
			}
		}
		time.Sleep(max(time.Until(next), time.Millisecond))
		synctest.Wait()
		w.settle()
	}
}

// reach waits for a phase for a little longer than the idle time.
func (w *world) reach(phase appsleep.Phase) {
	w.t.Helper()
	w.runUntil(phase, idleTime+time.Second)
	w.wantPhase(phase, "")
}

// staysUp checks that the app does not stop its pods for a long time.
func (w *world) staysUp() {
	w.t.Helper()
	w.runUntil(appsleep.Asleep, 3*idleTime)
	w.wantPods("v1 v1")
}

func (w *world) app() sleeping.App {
	o, _ := w.Store.View().Get(w.key)
	app, _ := sleeping.AppOf(o)
	return app
}

func (w *world) edit(change func(meta *metav1.ObjectMeta, replicas *int32, template *corev1.PodTemplateSpec)) {
	w.t.Helper()
	if w.key.Resource == sleeping.Deployments {
		ct.Edit(w.Cluster, "web", func(d *appsv1.Deployment) { change(&d.ObjectMeta, d.Spec.Replicas, &d.Spec.Template) })
	} else {
		ct.Edit(w.Cluster, "web", func(s *appsv1.StatefulSet) { change(&s.ObjectMeta, s.Spec.Replicas, &s.Spec.Template) })
	}
}

func (w *world) scale(n int32) {
	w.edit(func(_ *metav1.ObjectMeta, replicas *int32, _ *corev1.PodTemplateSpec) { *replicas = n })
}

func (w *world) setImage(image string) {
	w.edit(func(_ *metav1.ObjectMeta, _ *int32, t *corev1.PodTemplateSpec) { t.Spec.Containers[0].Image = image })
}

func (w *world) requireAffinityTo(podLabels map[string]string) {
	term := corev1.PodAffinityTerm{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: podLabels}}
	w.edit(func(_ *metav1.ObjectMeta, _ *int32, template *corev1.PodTemplateSpec) {
		template.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{term}}}
	})
}

func (w *world) requestWake() {
	w.t.Helper()
	testkit.Must(w.t, w.waker.Wake(w.t.Context(), appsleep.WakeRequest{Namespace: "default", Service: "web"}, time.Now()))
}

func (w *world) activePods() []*corev1.Pod {
	return slices.DeleteFunc(ct.List[*corev1.Pod](w.Cluster), func(pod *corev1.Pod) bool { return !podutil.Active(pod) })
}

func (w *world) wantPhase(phase appsleep.Phase, detail string) {
	w.t.Helper()
	if got := w.app().Status; got.Phase != phase || !strings.Contains(got.Detail, detail) {
		w.t.Fatalf("the status is %+v, want the phase %q with %q", got, phase, detail)
	}
}

// wantPods compares the sorted images of the active pods.
func (w *world) wantPods(want string) {
	w.t.Helper()
	var images []string
	for _, pod := range w.activePods() {
		images = append(images, pod.Spec.Containers[0].Image)
	}
	slices.Sort(images)
	if got := strings.Join(images, " "); got != want {
		w.t.Fatalf("the pods run %q, want %q; the status is %+v", got, want, w.app().Status)
	}
}

// forbidPods fails the test if a pod with the image is created.
func (w *world) forbidPods(image string) {
	w.Reject = func(obj fsm.Value) error {
		if pod, isPod := obj.(*corev1.Pod); isPod && pod.Spec.Containers[0].Image == image {
			w.t.Errorf("a pod with the image %s was created", image)
		}
		return nil
	}
}
