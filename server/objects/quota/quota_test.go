package quota_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/quota"
)

var emptyView = fsm.New(fsm.NewSchema(nil), 1).View()

func amounts(text string) corev1.ResourceList {
	l := corev1.ResourceList{}
	for _, pair := range strings.Fields(text) {
		name, amount, _ := strings.Cut(pair, "=")
		l[corev1.ResourceName(name)] = resource.MustParse(amount)
	}
	return l
}

// limits is a quota of all the names.
func limits(names string) *corev1.ResourceQuotaSpec {
	spec := &corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{}}
	for _, name := range strings.Fields(names) {
		spec.Hard[corev1.ResourceName(name)] = resource.MustParse("100")
	}
	return spec
}

func text(l corev1.ResourceList) string {
	var names []corev1.ResourceName
	for name := range l {
		names = append(names, name)
	}
	return strings.ReplaceAll(quota.Show(l, names), ",", " ")
}

func container(name, requests, limits string) corev1.Container {
	return corev1.Container{Name: name, Resources: corev1.ResourceRequirements{Requests: amounts(requests), Limits: amounts(limits)}}
}

func sidecar(name, requests string) corev1.Container {
	c := container(name, requests, "")
	c.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
	return c
}

func TestPodsAreCharged(t *testing.T) {
	const everything = "pods count/pods cpu requests.cpu limits.cpu memory requests.memory limits.memory " +
		"requests.ephemeral-storage hugepages-2Mi requests.hugepages-2Mi requests.x.io/gpu"
	now := time.Now()
	for name, c := range map[string]struct {
		change func(*corev1.Pod)
		names  string
		want   string
	}{
		"all that is asked for": {func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{container("a", "cpu=1 memory=1Gi ephemeral-storage=1Gi hugepages-2Mi=2Mi x.io/gpu=2", "cpu=2"), container("b", "cpu=500m", "")}
		}, everything, "count/pods=1 cpu=1500m hugepages-2Mi=2Mi limits.cpu=2 memory=1Gi pods=1 requests.cpu=1500m " +
			"requests.ephemeral-storage=1Gi requests.hugepages-2Mi=2Mi requests.memory=1Gi requests.x.io/gpu=2"},
		"only what is limited": {func(p *corev1.Pod) { p.Spec.Containers = []corev1.Container{container("a", "cpu=1", "")} }, "cpu services secrets", "cpu=1"},
		"the largest init container": {func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{sidecar("s", "cpu=1"), container("i", "cpu=4", ""), sidecar("late", "cpu=1")}
			p.Spec.Containers = []corev1.Container{container("a", "cpu=1", "")}
		}, "cpu", "cpu=5"},
		"sidecars": {func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{sidecar("s", "cpu=1"), container("i", "cpu=1", "")}
			p.Spec.Containers = []corev1.Container{container("a", "cpu=2", "")}
		}, "cpu", "cpu=3"},
		"the whole pod": {func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{container("a", "cpu=1 memory=1Gi", "")}
			p.Spec.Resources = &corev1.ResourceRequirements{Requests: amounts("cpu=3")}
		}, "cpu memory", "cpu=3 memory=1Gi"},
		"overhead": {func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{container("a", "cpu=1", "cpu=2")}
			p.Spec.Overhead = amounts("cpu=250m memory=1Mi")
		}, "cpu limits.cpu limits.memory memory", "cpu=1250m limits.cpu=2250m memory=1Mi"},
		"being resized down": {func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{container("a", "cpu=1", "")}
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "a", AllocatedResources: amounts("cpu=2")}}
		}, "cpu", "cpu=2"},
		"resized beyond what fits": {func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{container("a", "cpu=9", "")}
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "a", AllocatedResources: amounts("cpu=1")}}
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodResizePending, Reason: corev1.PodReasonInfeasible}}
		}, "cpu", "cpu=1"},
		"ended": {func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{container("a", "cpu=1", "")}
			p.Status.Phase = corev1.PodFailed
		}, "cpu pods count/pods", "count/pods=1"},
		"dying": {func(p *corev1.Pod) {
			p.DeletionTimestamp = &metav1.Time{Time: now}
			p.DeletionGracePeriodSeconds = ptr.To[int64](30)
		}, "pods count/pods", "count/pods=1 pods=1"},
		"overdue": {func(p *corev1.Pod) {
			p.DeletionTimestamp = &metav1.Time{Time: now.Add(-31 * time.Second)}
			p.DeletionGracePeriodSeconds = ptr.To[int64](30)
		}, "pods count/pods", "count/pods=1"},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{}
			c.change(pod)
			if d := cmp.Diff(c.want, text(quota.Charge(fsm.View{}, limits(c.names), "pods", pod, now))); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestOtherObjectsAreCharged(t *testing.T) {
	ports := func(kind corev1.ServiceType, allocate *bool, nodePorts ...int32) fsm.Value {
		s := &corev1.Service{Spec: corev1.ServiceSpec{Type: kind, AllocateLoadBalancerNodePorts: allocate}}
		for _, p := range nodePorts {
			s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{NodePort: p})
		}
		return s
	}
	claim := func(class, asked, expanded string) fsm.Value {
		return &corev1.PersistentVolumeClaim{
			Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &class,
				Resources: corev1.VolumeResourceRequirements{Requests: amounts("storage=" + asked)}},
			Status: corev1.PersistentVolumeClaimStatus{AllocatedResources: amounts(expanded)}}
	}
	const forServices = "services services.nodeports services.loadbalancers count/services"
	const forClaims = "persistentvolumeclaims requests.storage gold.storageclass.storage.k8s.io/requests.storage " +
		"gold.storageclass.storage.k8s.io/persistentvolumeclaims"
	for name, c := range map[string]struct {
		names, kind string
		obj         fsm.Value
		want        string
	}{
		"cluster service": {forServices, "services", ports(corev1.ServiceTypeClusterIP, nil, 0), "count/services=1 services=1 services.loadbalancers=0 services.nodeports=0"},
		"node ports":      {forServices, "services", ports(corev1.ServiceTypeNodePort, nil, 0, 0), "count/services=1 services=1 services.loadbalancers=0 services.nodeports=2"},
		"balancer":        {forServices, "services", ports(corev1.ServiceTypeLoadBalancer, nil, 0), "count/services=1 services=1 services.loadbalancers=1 services.nodeports=1"},
		"bare balancer":   {forServices, "services", ports(corev1.ServiceTypeLoadBalancer, ptr.To(false), 0, 7), "count/services=1 services=1 services.loadbalancers=1 services.nodeports=1"},
		"gold claim":      {forClaims, "persistentvolumeclaims", claim("gold", "1Gi", ""), "gold.storageclass.storage.k8s.io/persistentvolumeclaims=1 gold.storageclass.storage.k8s.io/requests.storage=1Gi persistentvolumeclaims=1 requests.storage=1Gi"},
		"other claim":     {forClaims, "persistentvolumeclaims", claim("tin", "1Gi", ""), "persistentvolumeclaims=1 requests.storage=1Gi"},
		"expanded claim":  {"requests.storage", "persistentvolumeclaims", claim("tin", "1Gi", "storage=2Gi"), "requests.storage=2Gi"},
		"secret":          {"secrets count/secrets", "secrets", &corev1.Secret{}, "count/secrets=1 secrets=1"},
		"deployment":      {"count/deployments.apps count/deployments", "deployments.apps", &appsv1.Deployment{}, "count/deployments.apps=1"},
		"event":           {"count/events", "events", &corev1.Event{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if d := cmp.Diff(c.want, text(quota.Charge(emptyView, limits(c.names), c.kind, c.obj, time.Time{}))); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestContainersMustNameWhatIsLimited(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container("b", "cpu=1", ""), container("a", "", "memory=1Gi")},
		InitContainers: []corev1.Container{container("i", "cpu=1", "")}}}
	err := quota.Unnamed(pod, amounts("cpu=1 limits.memory=1Gi requests.x.io/gpu=1 pods=1"))
	if want := "must specify cpu for: a; limits.memory for: b,i"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	pod.Spec.Resources = &corev1.ResourceRequirements{Requests: amounts("cpu=1")}
	if err := quota.Unnamed(pod, amounts("cpu=1 limits.memory=1Gi")); err != nil {
		t.Errorf("a pod that speaks for its containers: %v", err)
	}
}

func TestClaimsHaveAttributesClasses(t *testing.T) {
	spec := limits("persistentvolumeclaims")
	spec.ScopeSelector = &corev1.ScopeSelector{MatchExpressions: []corev1.ScopedResourceSelectorRequirement{
		{ScopeName: corev1.ResourceQuotaScopeVolumeAttributesClass, Operator: corev1.ScopeSelectorOpIn, Values: []string{"fast"}}}}
	for class, want := range map[string]bool{"fast": true, "slow": false, "": false} {
		c := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeAttributesClassName: &class}}
		if got := len(quota.Charge(emptyView, spec, "persistentvolumeclaims", c, time.Time{})) > 0; got != want {
			t.Errorf("class %q: %v", class, got)
		}
		c.Status.ModifyVolumeStatus = &corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: "fast"}
		if len(quota.Charge(emptyView, spec, "persistentvolumeclaims", c, time.Time{})) == 0 {
			t.Errorf("class %q, on its way to fast, is not charged", class)
		}
	}
}
