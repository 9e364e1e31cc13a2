package resourcequota_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/resourcequota"
	"github.com/holt-project/holt/server/kinds"
)

func pod(name, cpu string) *corev1.Pod {
	amount := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu)}
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{NodeName: "n",
		Containers: []corev1.Container{{Name: "c", Image: "x", Resources: corev1.ResourceRequirements{Requests: amount, Limits: amount}}}}}
}

func TestStatusFollowsWhatIsUsed(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	var namespaced []string
	for _, k := range kinds.Builtin().All() {
		if k.Namespaced {
			namespaced = append(namespaced, k.StoredAs())
		}
	}
	loop := c.Loop(resourcequota.New(namespaced))
	used := func(want map[corev1.ResourceName]string) {
		t.Helper()
		c.Settle(nil, loop)
		q := ct.Get[*corev1.ResourceQuota](c, "q")
		got := map[corev1.ResourceName]string{}
		for name, amount := range q.Status.Used {
			got[name] = amount.String()
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Fatal(d)
		}
		if d := cmp.Diff(q.Spec.Hard, q.Status.Hard); d != "" {
			t.Error(d)
		}
	}
	c.Create(pod("before", "250m"), &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "q"}, Spec: corev1.ResourceQuotaSpec{
		Hard: corev1.ResourceList{"pods": resource.MustParse("5"), "limits.cpu": resource.MustParse("2"),
			"count/configmaps": resource.MustParse("3"), "count/deployments.apps": resource.MustParse("0")}}})
	used(map[corev1.ResourceName]string{"pods": "1", "limits.cpu": "250m", "count/configmaps": "0", "count/deployments.apps": "0"})

	c.Create(pod("a", "1"), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "m"}})
	used(map[corev1.ResourceName]string{"pods": "2", "limits.cpu": "1250m", "count/configmaps": "1", "count/deployments.apps": "0"})

	ct.EditStatus(c, "before", func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
	c.Remove(ct.Get[*corev1.ConfigMap](c, "m"))
	used(map[corev1.ResourceName]string{"pods": "1", "limits.cpu": "1", "count/configmaps": "0", "count/deployments.apps": "0"})

	ct.Edit(c, "q", func(q *corev1.ResourceQuota) {
		q.Spec.Hard = corev1.ResourceList{"pods": resource.MustParse("5"), "resourcequotas": resource.MustParse("1")}
	})
	used(map[corev1.ResourceName]string{"pods": "1", "resourcequotas": "1"})

	dying := ct.Get[*corev1.Pod](c, "a")
	dying.DeletionTimestamp = &metav1.Time{Time: c.Now.Add(30 * time.Second)}
	dying.DeletionGracePeriodSeconds = ptr.To[int64](30)
	c.Put(dying)
	used(map[corev1.ResourceName]string{"pods": "1", "resourcequotas": "1"})
	c.Now = loop.Next()
	used(map[corev1.ResourceName]string{"pods": "0", "resourcequotas": "1"})
}
