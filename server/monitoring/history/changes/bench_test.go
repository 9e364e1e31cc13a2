package changes

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// BenchmarkRecorder measures what the recorder adds to a write. A batch has 300 writes, as at 3,000 writes a second.
func BenchmarkRecorder(b *testing.B) {
	const batchSize = 300
	meta := func(name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: "default", Name: name, ManagedFields: []managerEntry{{Manager: "ann"}}}
	}
	edit := func(i int) fsm.Value {
		return &corev1.ConfigMap{ObjectMeta: meta("a"), Data: map[string]string{"text": fmt.Sprintf("%01000d", i)}}
	}
	workload := func(image, ready int) fsm.Value {
		return &appsv1.Deployment{ObjectMeta: meta("a"), Spec: appsv1.DeploymentSpec{Template: ct.Template(nil, fmt.Sprint("shop:", image))},
			Status: appsv1.DeploymentStatus{ReadyReplicas: int32(ready)}}
	}
	for name, object := range map[string]func(int) fsm.Value{
		"status":  func(i int) fsm.Value { return workload(1, i) },
		"rollout": func(i int) fsm.Value { return workload(i, 1) },
		"create":  func(i int) fsm.Value { return &corev1.ConfigMap{ObjectMeta: meta(fmt.Sprint(i))} },
		"edit":    edit,
		"skipped": edit,
	} {
		b.Run(name, func(b *testing.B) {
			c := ct.New(b)
			for i := range batchSize {
				c.Put(object(i))
			}
			r := newRecorder(Config{Kinds: c.Kinds, Store: c.Store}, nil)
			for b.Loop() {
				r.journal = newJournal()
				r.feed = c.Store.Follow(r.resources, 1)
				r.seen = time.Now()
				r.budget = budget{}
				if name == "skipped" {
					r.budget.ends = r.seen.Add(time.Hour)
				}
				r.step()
				r.feed.Close()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*batchSize), "ns/write")
		})
	}
}
