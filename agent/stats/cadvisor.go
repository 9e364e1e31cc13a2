package stats

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodestats"
)

// ofImage are labels of cAdvisor that dashboards select by: image is empty for what is no container there.
var ofImage = []string{"container", "image", "namespace", "pod"}

var (
	imageCPU = prometheus.NewDesc("container_cpu_usage_seconds_total", "Cumulative cpu time consumed in seconds",
		append([]string{"cpu"}, ofImage...), nil)
	imageUsage   = prometheus.NewDesc("container_memory_usage_bytes", "Current memory usage in bytes", ofImage, nil)
	imageWorking = prometheus.NewDesc("container_memory_working_set_bytes", "Current working set in bytes", ofImage, nil)
	imageRSS     = prometheus.NewDesc("container_memory_rss", "Size of RSS in bytes", ofImage, nil)
)

// cadvisor shows what containers take to the dashboards that ask kubelets for /metrics/cadvisor.
type cadvisor struct {
	latest func() *nodestats.Summary
	pods   func() []*corev1.Pod
}

// Describe implements prometheus.Collector.
func (c cadvisor) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{imageCPU, imageUsage, imageWorking, imageRSS} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c cadvisor) Collect(out chan<- prometheus.Metric) {
	images := c.images()
	for _, p := range c.latest().Pods {
		for _, k := range p.Containers {
			c.container(out, k, k.Name, images[p.PodRef.UID][k.Name], p.PodRef.Namespace, p.PodRef.Name)
		}
	}
}

func (cadvisor) container(out chan<- prometheus.Metric, k nodestats.Container, labels ...string) {
	if k.CPU != nil && k.CPU.UsageCoreNanoSeconds != nil {
		seconds := time.Duration(*k.CPU.UsageCoreNanoSeconds).Seconds()
		all := append([]string{"total"}, labels...)
		out <- prometheus.NewMetricWithTimestamp(k.CPU.Time.Time, prometheus.MustNewConstMetric(imageCPU, prometheus.CounterValue, seconds, all...))
	}
	if k.Memory == nil {
		return
	}
	for d, bytes := range map[*prometheus.Desc]*uint64{
		imageUsage: k.Memory.UsageBytes, imageWorking: k.Memory.WorkingSetBytes, imageRSS: k.Memory.RSSBytes,
	} {
		if bytes != nil {
			out <- prometheus.NewMetricWithTimestamp(k.Memory.Time.Time, prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(*bytes), labels...))
		}
	}
}

// images are those of all containers, by pod and name.
func (c cadvisor) images() map[types.UID]map[string]string {
	all := map[types.UID]map[string]string{}
	for _, pod := range c.pods() {
		of := map[string]string{}
		for _, list := range [][]corev1.ContainerStatus{pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses,
			pod.Status.EphemeralContainerStatuses} {
			for i := range list {
				of[list[i].Name] = list[i].Image
			}
		}
		all[pod.UID] = of
	}
	return all
}
