package job_test

import (
	"encoding/json"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/restoredjob"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/jobutil"
)

func TestARestoredJobDoesNotRunAgain(t *testing.T) {
	w := newWorld(t, sized(1, 0))
	status := w.job().Status
	status.Succeeded = 1
	finished, err := json.Marshal(status)
	testkit.Must(t, err)
	for name, value := range map[string]string{"finished": string(finished), "malformed": "{"} {
		j := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{restoredjob.StatusAnnotation: value}}}
		j.Spec.Template = ct.Template(nil, "app")
		j.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
		w.Create(j)
	}
	w.Settle(w.k, w.loop)
	if pods := ct.List[*corev1.Pod](w.Cluster); len(pods) > 0 {
		t.Errorf("pod %s was created", pods[0].Name)
	}
	j := ct.Get[*batchv1.Job](w.Cluster, "finished")
	if !jobutil.Is(&j.Status, batchv1.JobComplete) || j.Status.Succeeded != 1 || len(j.Annotations) > 0 {
		t.Errorf("the Job has the annotations %v and the status %+v", j.Annotations, j.Status)
	}
}
