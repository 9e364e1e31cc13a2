package ttlafterfinished_test

import (
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/garbage"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/controllers/ttlafterfinished"
)

func TestDeletesAJobAndItsPods(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	template := ct.Template(nil, "app")
	template.Spec.RestartPolicy = corev1.RestartPolicyNever
	c.Create(&batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "once"},
		Spec: batchv1.JobSpec{Template: template, TTLSecondsAfterFinished: ptr.To[int32](60)}})
	loops := c.Loops(job.New(), ttlafterfinished.New(), garbage.New(c.Kinds))
	k := c.Kubelet("n1")
	settle := func() {
		t.Helper()
		c.Settle(k, loops...)
		c.Idle(loops...)
	}
	settle()
	c.Now = c.Now.Add(time.Hour)
	settle()
	pod := ct.List[*corev1.Pod](c)[0]
	ct.EditStatus(c, pod.Name, func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
	settle()
	c.Now = c.Now.Add(59 * time.Second)
	settle()
	if _, there := ct.Find[*batchv1.Job](c, "once"); !there {
		t.Fatal("deleted too early")
	}
	c.Now = c.Now.Add(time.Second)
	settle()
	jobs := ct.List[*batchv1.Job](c)
	pods := ct.List[*corev1.Pod](c)
	if len(jobs)+len(pods) > 0 {
		t.Fatalf("%d jobs and %d pods are left", len(jobs), len(pods))
	}
}

func TestAJobThatEndsAtOnceStaysForItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // writes get their timestamps from the clock
		c := ct.New(t)
		c.Now = time.Now().Truncate(time.Second)
		template := ct.Template(nil, "app")
		template.Spec.RestartPolicy = corev1.RestartPolicyNever
		c.Create(&batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "once"},
			Spec: batchv1.JobSpec{Template: template, TTLSecondsAfterFinished: ptr.To[int32](0)}})
		loops := c.Loops(job.New(), ttlafterfinished.New(), garbage.New(c.Kinds))
		k := c.Kubelet("n1")
		c.Settle(k, loops...)
		ct.EditStatus(c, ct.List[*corev1.Pod](c)[0].Name, func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
		c.Settle(k, loops...)
		c.Now = c.Now.Add(4 * time.Second)
		c.Settle(k, loops...)
		if j, there := ct.Find[*batchv1.Job](c, "once"); !there || j.Status.CompletionTime == nil || len(ct.List[*corev1.Pod](c)) != 1 {
			t.Fatalf("the Job or its pod is gone, or the Job has not finished: %+v", j)
		}
		c.Now = c.Now.Add(time.Second)
		c.Settle(k, loops...)
		if _, there := ct.Find[*batchv1.Job](c, "once"); there {
			t.Error("the Job is still there")
		}
	})
}
