package live_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

// BenchmarkHub has 5,000 pods on 50 nodes, and a site for each app.
func BenchmarkHub(b *testing.B) {
	for _, count := range []int{250, 1} {
		f, pods := largeCluster(b, count)
		b.Run(fmt.Sprintf("apps=%d/first", count), func(b *testing.B) {
			for b.Loop() {
				c := f.connect(consoletest.Admin, "", 1)
				b.ReportMetric(float64(len(<-c.lines)), "bytes")
				b.StopTimer() // the last viewer waits for the report
				c.close()
				b.StartTimer()
			}
		})
		for _, consoles := range []int{0, 20} {
			b.Run(fmt.Sprintf("apps=%d/consoles=%d", count, consoles), func(b *testing.B) {
				for range consoles {
					c := f.connect(consoletest.Admin, "", 10000)
					defer c.close()
					<-c.lines
				}
				churn(b, f, pods)
			})
		}
	}
}

func largeCluster(b *testing.B, count int) (*fixture, []*corev1.Pod) {
	f := newFixture(b)
	f.answer()
	for i := range 50 {
		f.AddNode(fmt.Sprint("n", i))
	}
	for i := range count {
		f.AddApp(fmt.Sprint("default/app", i), 5000/count)
	}
	f.Run()
	pods := controllertest.List[*corev1.Pod](f.Cluster.Cluster)
	for i, pod := range pods {
		pod.Spec.NodeName = fmt.Sprint("n", i%50)
		f.Put(pod)
	}
	return f, pods
}

// churn replaces 25 pods a second, with five writes each. It reports the processor time of the whole process.
func churn(b *testing.B, f *fixture, pods []*corev1.Pod) {
	endpoints := controllertest.List[*discoveryv1.EndpointSlice](f.Cluster.Cluster)
	ticks := time.Tick(40 * time.Millisecond)
	before := processorTime(b)
	for i := 0; b.Loop(); i++ {
		old := pods[(i+10)%len(pods)]
		started := pods[i%len(pods)]
		f.Remove(controllertest.Get[*corev1.Pod](f.Cluster.Cluster, old.Name))
		old.CreationTimestamp = metav1.Now()
		f.Put(old)
		controllertest.SetReady(old, false, time.Now())
		f.Put(old)
		controllertest.SetReady(started, true, time.Now())
		f.Put(started)
		f.Put(endpoints[i%len(endpoints)])
		<-ticks
	}
	b.ReportMetric((processorTime(b)-before).Seconds()/b.Elapsed().Seconds(), "cores")
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	testkit.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
