package configkeeper_test

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/controllers/configkeeper"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/garbage"
	"github.com/holt-project/holt/server/controllers/namespace"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/keptconfig"
)

var oldKey = fsm.Key{Resource: keptconfig.Secrets, Namespace: "default", Name: "old"}

// world has the guarded Deployment web, which runs with the Secret old.
type world struct {
	*ct.Cluster
	t     *testing.T
	loops []*ct.Loop
}

func newWorld(t *testing.T) *world {
	c := ct.New(t)
	c.Now = time.Now()
	c.Put(features.List(features.Verdicts))
	w := &world{c, t, c.Loops(configkeeper.New(), deployment.New(), replicaset.New(), garbage.New(c.Kinds))}
	w.Create(secret("first"))
	w.addApp("web")
	return w
}

func secret(password string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "old", Labels: map[string]string{"tool": "flux"}},
		Immutable: new(true), Data: map[string][]byte{"password": []byte(password)}}
}

func template(app, secretName string) corev1.PodTemplateSpec {
	t := ct.Template(map[string]string{"app": app}, "image")
	t.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: secretName}}}}
	return t
}

func (w *world) addApp(name string) {
	w.Create(&appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{guard.Annotation: "1m"}},
		Spec:       appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": name}}, Template: template(name, "old")},
	})
	w.settle()
}

func (w *world) settle() { w.Settle(w.Kubelet("n1"), w.loops...) }

func (w *world) edit(change func(*appsv1.Deployment)) { ct.Edit(w.Cluster, "web", change) }

func (w *world) use(app, secretName string) {
	ct.Edit(w.Cluster, app, func(d *appsv1.Deployment) { d.Spec.Template = template(app, secretName) })
}

func (w *world) deleteSecret(name string) { w.Delete(ct.Get[*corev1.Secret](w.Cluster, name)) }

func (w *world) judge(app string, state guard.State) {
	w.settle()
	for _, rs := range ct.List[*appsv1.ReplicaSet](w.Cluster) {
		if rs.Labels["app"] == app && guard.StateOf(rs.Annotations).IsUnproven() {
			ct.Edit(w.Cluster, rs.Name, func(rs *appsv1.ReplicaSet) { rs.Annotations[guard.StateAnnotation] = string(state) })
		}
	}
}

// wantCopy checks the password in the copy. An empty one means that there must be no copy.
func (w *world) wantCopy(want string) {
	w.t.Helper()
	w.settle()
	got := ""
	if kept := keptconfig.CopyOf(w.Store.View(), oldKey); kept != nil {
		got = string(kept.Value.(*corev1.Secret).Data["password"])
	}
	if got != want {
		w.t.Fatalf("the copy has the password %q, want %q", got, want)
	}
	w.Idle(w.loops[0])
}

// newRejection returns a world in which the release that pruned the Secret has been rejected.
func newRejection(t *testing.T) *world {
	w := newWorld(t)
	w.use("web", "new")
	w.deleteSecret("old")
	w.judge("web", guard.Rejected)
	w.wantCopy("first")
	return w
}

func TestTheCopyGoesWhenItIsNoLongerNeeded(t *testing.T) {
	for name, end := range map[string]func(*world){
		"the new version takes over":    func(w *world) { w.judge("web", guard.Passed) },
		"the guard is turned off":       func(w *world) { w.edit(func(d *appsv1.Deployment) { d.Annotations[guard.Annotation] = "false" }) },
		"the Deployment is deleted":     func(w *world) { w.Delete(ct.Get[*appsv1.Deployment](w.Cluster, "web")) },
		"the user deletes the copy":     func(w *world) { w.deleteSecret("holt-kept-old") },
		"the original is created again": func(w *world) { w.Create(secret("second")) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newRejection(t)
			end(w)
			w.wantCopy("")
		})
	}
}

// After kubectl rollout undo, the copy is all that is left of the current version's Secret.
func TestACopyInUseOutlastsTheGuard(t *testing.T) {
	w := newRejection(t)
	w.use("web", "old")
	w.edit(func(d *appsv1.Deployment) { d.Annotations[guard.Annotation] = "false" })
	w.wantCopy("first")
}

func TestTheDeletionOfANamespaceDoesNotWait(t *testing.T) {
	w := newRejection(t)
	w.loops = w.Loops(configkeeper.New(), namespace.New([]string{"pods", keptconfig.Secrets}, nil))
	w.Delete(ct.Get[*corev1.Namespace](w.Cluster, "default"))
	w.Now = w.Now.Add(time.Minute)
	w.wantCopy("")
	if _, exists := ct.Find[*corev1.Namespace](w.Cluster, "default"); exists {
		t.Error("the namespace still exists")
	}
}

func TestTheCopyStaysWhileTheOldVersionMayStartPods(t *testing.T) {
	w := newRejection(t)
	for _, replicas := range []int32{0, 2} {
		w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = &replicas })
		w.wantCopy("first")
	}
	w.loops[0] = w.Loop(configkeeper.New()) // a new leader
	w.wantCopy("first")
	w.use("web", "old") // kubectl rollout undo
	w.wantCopy("first")
	w.use("web", "newer")
	w.judge("web", guard.Passed)
	w.wantCopy("")
}

func TestTheUserIsToldAndNoToolOwnsTheCopy(t *testing.T) {
	w := newRejection(t)
	if labels := ct.Get[*corev1.Secret](w.Cluster, "holt-kept-old").Labels; len(labels) > 0 {
		t.Errorf("the copy has the labels %v", labels)
	}
	for _, event := range ct.List[*corev1.Event](w.Cluster) {
		if event.Reason == "ConfigKept" && strings.HasSuffix(event.Message, "kubectl delete secret/holt-kept-old -n default") {
			return
		}
	}
	t.Error("no Event says how to remove the copy")
}

// Argo CD prunes before it applies.
func TestAnUpdateMayFollowTheDeletionForAShortTime(t *testing.T) {
	for delay, want := range map[time.Duration]string{5 * time.Second: "first", time.Minute: ""} {
		w := newWorld(t)
		w.deleteSecret("old")
		w.wantCopy("")
		w.Now = w.Now.Add(delay)
		w.wantCopy("")
		w.use("web", "new")
		w.wantCopy(want)
	}
}

func TestWhatTheGarbageCollectorDeletesIsKept(t *testing.T) {
	w := newWorld(t)
	w.Create(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "owner"}})
	owner := ct.Get[*corev1.ConfigMap](w.Cluster, "owner")
	ct.Edit(w.Cluster, "old", func(s *corev1.Secret) {
		s.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: "owner", UID: owner.UID}}
	})
	w.use("web", "new")
	w.Delete(owner)
	w.wantCopy("first")
}

func TestTheCopyHasTheLastContent(t *testing.T) {
	w := newRejection(t)
	w.Create(secret("second"))
	w.deleteSecret("old")
	w.wantCopy("second")
}

func TestACopyOutlivesItsFirstHolder(t *testing.T) {
	w := newWorld(t)
	w.addApp("worker")
	w.deleteSecret("old")
	w.use("web", "new")
	w.wantCopy("first")
	w.use("worker", "new")
	w.settle()
	w.Delete(ct.Get[*appsv1.Deployment](w.Cluster, "web"))
	w.wantCopy("first")
	w.judge("worker", guard.Passed)
	w.wantCopy("")
}

func TestAnObjectWithTheNameOfTheCopyIsLeftAlone(t *testing.T) {
	w := newWorld(t)
	w.Create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "holt-kept-old"}})
	w.use("web", "new")
	w.deleteSecret("old")
	w.wantCopy("")
	ct.Get[*corev1.Secret](w.Cluster, "holt-kept-old")
}

func TestACopyThatIsDeletedAtOnceDoesNotComeBack(t *testing.T) {
	w := newWorld(t)
	w.use("web", "new")
	w.deleteSecret("old")
	w.loops[0].Step()
	w.deleteSecret("holt-kept-old")
	w.wantCopy("")
}

func TestAChangeOfAnAppConcernsOnlyItsOwnCopies(t *testing.T) {
	w := newRejection(t)
	w.Create(&appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "other"},
		Spec:       appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "other"}}, Template: template("other", "its-own")},
	})
	w.settle()
	v := w.Store.View()
	for _, resource := range []string{"deployments.apps", "replicasets.apps"} {
		for o := range v.List(resource, "default") {
			keys := configkeeper.New().Watches[resource](v, o)
			if strings.HasPrefix(o.Name, "other") && len(keys) > 0 {
				t.Errorf("a change of %s has the controller plan for %v", o.Key, keys)
			}
		}
	}
}
