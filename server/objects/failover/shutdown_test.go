package failover_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/objects/failover"
)

func TestAJobsPodStaysAtAShutdownOnlyIfTheJobOutlastsItsRestarts(t *testing.T) {
	for name, test := range map[string]struct {
		hasEmptyDir     bool
		limit, restarts int32
		leaves          bool
	}{
		"no files":           {hasEmptyDir: false, limit: 6, leaves: true},
		"files":              {hasEmptyDir: true, limit: 6, restarts: 3, leaves: false},
		"no restart is left": {hasEmptyDir: true, limit: 6, restarts: 4, leaves: true},
		"a low limit":        {hasEmptyDir: true, limit: 1, leaves: true},
	} {
		t.Run(name, func(t *testing.T) {
			template := ct.Template(nil, "app")
			template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
			template.Spec.InitContainers = []corev1.Container{{Name: "init", Image: "app"}}
			if test.hasEmptyDir {
				template.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
			}
			c := ct.New(t)
			c.Create(&batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "work"}, Spec: batchv1.JobSpec{Template: template, BackoffLimit: &test.limit}})
			c.Settle(c.Kubelet("n1"), c.Loop(job.New()))
			name := ct.List[*corev1.Pod](c)[0].Name
			ct.EditStatus(c, name, func(p *corev1.Pod) {
				p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: p.Spec.Containers[0].Name, RestartCount: test.restarts}}
			})
			if got := failover.LeavesAtShutdown(c.Store.View(), ct.Get[*corev1.Pod](c, name)); got != test.leaves {
				t.Errorf("the pod leaves: %t, want %t", got, test.leaves)
			}
		})
	}
}
