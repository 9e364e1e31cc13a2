package scheduler_test

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/scheduler"
)

func wantAdvice(t *testing.T, c *ct.Cluster, pod, nearest, want string) {
	t.Helper()
	e := scheduler.Explain(c.Store.View(), ct.Get[*corev1.Pod](c, pod))
	if got := strings.Join(e.Help, " "); e.Nearest != nearest || got != want {
		t.Errorf("%s: the closest node is %q, want %q\n got: %s\nwant: %s", pod, e.Nearest, nearest, got, want)
	}
}

// withVolumes has a bound claim on each of the nodes a and b, and one on a node that the cluster does not have.
func withVolumes(t *testing.T) *ct.Cluster {
	c, loops := volumeCluster(t)
	for _, node := range []string{"a", "b", "gone"} {
		claim := claimOf("on-"+node, "hand", corev1.ReadWriteOnce)
		claim.Spec.VolumeName = node
		c.Create(builtInVolumeAt(node), claim)
	}
	c.Settle(nil, loops...)
	return c
}

func builtInVolumeAt(node string) *corev1.PersistentVolume {
	pv := volumeAt(node, node, "hand")
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: node}
	return pv
}

func TestAdviceIsAboutTheNodeOfTheVolume(t *testing.T) {
	const pinned = "The data of the PVC on-b is on b, so the pod can run only there. "
	taint := func(key string) corev1.Taint { return corev1.Taint{Key: key, Effect: corev1.TaintEffectNoSchedule} }
	for want, spec := range map[string]corev1.NodeSpec{
		"Run kubectl uncordon b to allow new pods on that node.": {Unschedulable: true, Taints: []corev1.Taint{taint(corev1.TaintNodeUnschedulable)}},
		"The node is not ready: run holt why node/b, and bring the node back.": {
			Taints: []corev1.Taint{taint(corev1.TaintNodeUnreachable), taint(corev1.TaintNodeOutOfService)}},
		"The node has a problem (node.kubernetes.io/disk-pressure): run holt why node/b, and fix it.": {
			Taints: []corev1.Taint{taint(corev1.TaintNodeDiskPressure)}},
		"Tolerate the taint gpu:NoSchedule, or remove it from the node.": {Taints: []corev1.Taint{taint("gpu")}},
	} {
		c := withVolumes(t)
		node := ct.Get[*corev1.Node](c, "b").DeepCopy()
		node.Spec = spec
		c.Put(node)
		c.Create(podUsing("db", "on-b"))
		wantAdvice(t, c, "db", "b", pinned+want)
	}
}

func TestAdviceKeepsTheDataOfVolumes(t *testing.T) {
	c := withVolumes(t)
	c.Create(podUsing("apart", "on-a", "on-b"), podUsing("lost", "on-b", "on-gone"))
	wantAdvice(t, c, "apart", "a", "The pod's volumes are on different nodes: the PVC on-b is on b, not on a. "+
		"Move it with holt volume move on-b --to a -n default.")
	wantAdvice(t, c, "lost", "b", "No node in the cluster has the volume of the PVC on-gone: bring its node back, and keep the PVC, "+
		"because deleting it can delete the data. holt volume list -n default shows where the data is.")
}

func TestAdviceLeavesTheHostnameLabelAlone(t *testing.T) {
	c := withVolumes(t)
	pod := podUsing("db", "on-b")
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "a"}
	c.Create(pod)
	wantAdvice(t, c, "db", "b", "The data of the PVC on-b is on b, so the pod can run only there. "+
		"Change the pod's nodeSelector and node affinity so that they allow b, or remove them.")
}

// rollout has an old pod on the node b, and a new pod. The node a does not match their selector.
func rollout(t *testing.T, maxUnavailable int32, conflict func(*corev1.Pod)) *world {
	w := newWorld(t)
	w.node("a", in("y"))
	w.node("b", in("x"))
	selector := &metav1.LabelSelector{MatchLabels: map[string]string{"app": "web"}}
	example := ct.Pod("", selector.MatchLabels)
	template := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: example.Labels}, Spec: example.Spec}
	w.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{Selector: selector, Template: template,
		Strategy: appsv1.DeploymentStrategy{RollingUpdate: &appsv1.RollingUpdateDeployment{MaxUnavailable: new(intstr.FromInt32(maxUnavailable))}}}})
	deployment := ct.Get[*appsv1.Deployment](w.Cluster, "web").DeepCopy()
	deployment.Status = appsv1.DeploymentStatus{Replicas: 2, UpdatedReplicas: 1}
	w.Put(deployment)
	ownedBy := func(owner metav1.Object, kind string) []metav1.OwnerReference {
		return []metav1.OwnerReference{*metav1.NewControllerRef(owner, appsv1.SchemeGroupVersion.WithKind(kind))}
	}
	for _, name := range []string{"old", "new"} {
		w.Create(&appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: ownedBy(deployment, "Deployment")},
			Spec: appsv1.ReplicaSetSpec{Selector: selector, Template: template}})
		owners := ownedBy(ct.Get[*appsv1.ReplicaSet](w.Cluster, name), "ReplicaSet")
		w.pod(name, selects("x"), conflict, func(p *corev1.Pod) { p.OwnerReferences = owners })
		w.settle()
	}
	return w
}

func TestAdviceForARolloutThatBlocksItself(t *testing.T) {
	hostPort := func(p *corev1.Pod) {
		p.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: 80}}
	}
	antiAffinity := func(p *corev1.Pod) {
		term := corev1.PodAffinityTerm{TopologyKey: zone, LabelSelector: &metav1.LabelSelector{MatchLabels: p.Labels}}
		p.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{term}}}
	}
	for reason, conflict := range map[string]func(*corev1.Pod){"they use the same hostPort": hostPort, "of their anti-affinity": antiAffinity} {
		w := rollout(t, 0, conflict)
		wantAdvice(t, w.Cluster, "new", "b", "The new pod cannot run beside the old pods of the Deployment web because "+reason+
			", and the rolling update may not stop an old pod first. Set maxUnavailable: 1 in the Deployment's spec.strategy.rollingUpdate. "+
			"With one replica, the app is then down until the new pod is ready.")

		w.pod("stranger", conflict, func(p *corev1.Pod) { p.Spec.NodeName = "b" })
		for what, w := range map[string]*world{"another pod is in the way": w, "an old pod may stop": rollout(t, 1, conflict)} {
			if _, help := scheduler.RolloutHelp(w.Store.View(), ct.Get[*corev1.Pod](w.Cluster, "new")); help != "" {
				t.Errorf("%s, but the advice is: %s", what, help)
			}
		}
	}
}
