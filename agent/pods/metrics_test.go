package pods_test

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	corev1 "k8s.io/api/core/v1"
)

func (n *node) awaitMetrics(lines ...string) (text string) {
	n.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(n.Manager)
	for _, line := range lines {
		n.await(line, func() bool {
			w := httptest.NewRecorder()
			promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			text = w.Body.String()
			return slices.Contains(strings.Split(text, "\n"), line)
		})
	}
	return text
}

func TestMetricsCountEachEventOnce(t *testing.T) {
	n := newNode(t)
	restarted := newPod("restarted", container("flaky", "once", "/data/mark"), container("main", "sleep"))
	restarted.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	restarted.Spec.InitContainers = []corev1.Container{container("init", "exit", "0")}
	restarted.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
	restarted.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	n.api.create(restarted)
	n.api.create(newPod("crashed", container("main", "exit", "139")))
	present := []string{`kubelet_running_containers{container_state="exited"} 3`, `kubelet_running_containers{container_state="running"} 1`,
		`kubelet_running_pods 1`, `volume_manager_total_volumes{plugin_name="kubernetes.io/empty-dir",state="actual_state_of_world"} 1`}
	n.awaitMetrics(append(present,
		`kubelet_terminated_containers_total{container_type="container",exit_code="139",reason="Error"} 1`,
		`kubelet_terminated_containers_total{container_type="container",exit_code="1",reason="Error"} 1`,
		`kubelet_terminated_containers_total{container_type="container",exit_code="0",reason="Completed"} 1`,
		`kubelet_terminated_containers_total{container_type="init_container",exit_code="0",reason="Completed"} 1`,
		`kubelet_pod_start_duration_seconds_count 2`,
		`kubelet_runtime_operations_total{operation_type="run_podsandbox"} 2`,
		`kubelet_runtime_operations_total{operation_type="start_container"} 5`,
		`kubelet_runtime_operations_errors_total{operation_type="start_container"} 0`)...)

	n.stop()
	n.start()
	if text := n.awaitMetrics(append(present, `kubelet_pod_start_duration_seconds_count 0`)...); strings.Contains(text, "kubelet_terminated") {
		t.Errorf("the next agent counts old exits again:\n%s", text)
	}
}

func TestMetricsCountStartsAndFailedStarts(t *testing.T) {
	n := newNode(t)
	n.api.create(newPod("good", container("main", "sleep")))
	n.waitReady("good")
	bad := newPod("bad", container("main"))
	bad.Spec.RestartPolicy = corev1.RestartPolicyNever
	bad.Spec.HostUsers = new(false)
	bad.Spec.Containers[0].Command = []string{"/missing"}
	n.api.create(bad)
	n.awaitMetrics(`kubelet_started_pods_errors_total 1`, `kubelet_started_pods_total 2`,
		`kubelet_started_user_namespaced_pods_errors_total 1`, `kubelet_started_user_namespaced_pods_total 1`)
}
