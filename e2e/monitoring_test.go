package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// TestMonitoring lets Prometheus scrape a cluster with the shipped files, and asks it what dashboards and alerts ask.
func TestMonitoring(t *testing.T) {
	sideBySide(t, long)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	p := startPrometheus(t, c)
	kubectl(t, c, "apply", "-f", "testdata/monitoring.yaml")
	makeTraffic(t, c)
	kubectl(t, c, "wait", "pod/measured", "--for=condition=Ready", "--timeout=90s")
	echoBytes(t, c, 4_000_000)
	makeAPIFaults(t, c)

	t.Run("values", func(t *testing.T) {
		p.awaitData(t,
			`container_network_receive_bytes_total{pod="measured"} > 4e6 < 5e6`,
			`container_network_transmit_bytes_total{pod="measured"} > 4e6 < 5e6`,
			`container_cpu_cfs_throttled_periods_total{container="throttled"} > 5 <= container_cpu_cfs_periods_total`,
			`absent(container_cpu_cfs_periods_total{container="fill"})`,
			`kubelet_volume_stats_used_bytes{namespace="default",persistentvolumeclaim="data"} >= 8 * 2^20 < 9 * 2^20`,
			`kubelet_volume_stats_available_bytes < kubelet_volume_stats_capacity_bytes - 8 * 2^20`,
			`kubelet_terminated_containers_total{container_type="container",exit_code="139",reason="Error"} == 1`,
			`kubelet_running_pods == 2`, `kubelet_running_containers{container_state="running"} == 4`,
			`kubelet_pod_start_duration_seconds_count == 3`, `kubelet_runtime_operations_total{operation_type="start_container"} == 5`,
			`volume_manager_total_volumes{plugin_name="kubernetes.io/local-volume",state="actual_state_of_world"} == 1`,
			`kubelet_certificate_manager_client_ttl_seconds / 86400 > 364 < 366`,
			`(holt_certificate_expiry_timestamp_seconds{certificate="ca"} - time()) / 86400 > 3649 < 3651`,
			`scheduler_schedule_attempts_total{result="scheduled"} == 3`, `scheduler_schedule_attempts_total{result="unschedulable"} > 0`,
			`aggregator_unavailable_apiservice{name="v1.missing.example"} == 1`,
			`aggregator_unavailable_apiservice_total{reason="ServiceNotFound"} == 1`,
			`holt_raft_voters == 1`, `holt_backup_interval_seconds == 6 * 3600`)
	})
	t.Run("mixin", func(t *testing.T) { checkMixinSeries(t, p) })
	kubectl(t, c, "create", "configmap", "recent") // the disk's speed is known for a minute after a write
	t.Run("alerts", func(t *testing.T) { p.awaitData(t, seriesOfAlerts(t)...) })
	t.Run("dashboard", func(t *testing.T) { p.awaitData(t, dashboardQueries(t)...) })
}

// echoBytes sends n bytes to the pod measured, and reads them back.
func echoBytes(t *testing.T, c *harness.Cluster, n int64) {
	port, err := c.NodePort(within(t, bound), "default", "echo")
	testkit.Must(t, err)
	var conn net.Conn
	testkit.Must(t, harness.Await(within(t, bound), "the pod echoes", func(ctx context.Context) error {
		if conn, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(c.Agents()[0].Address, strconv.Itoa(int(port)))); err != nil {
			return err
		}
		if err = echo(conn, 1); err != nil {
			conn.Close()
		}
		return err
	}))
	defer conn.Close()
	for sent := int64(0); sent < n; sent += 50_000 {
		testkit.Must(t, echo(conn, 50_000))
	}
}

func echo(conn net.Conn, n int64) error {
	_ = conn.SetDeadline(time.Now().Add(bound))
	_, err := conn.Write(make([]byte, n))
	if err == nil {
		_, err = io.CopyN(io.Discard, conn, n)
	}
	return err
}

// makeAPIFaults causes an unavailable APIService and a request that times out, whose series appear only then.
func makeAPIFaults(t *testing.T, c *harness.Cluster) {
	testkit.Must(t, c.API.Do(within(t, bound), client.Request{Method: http.MethodPost, Path: "/apis/apiregistration.k8s.io/v1/apiservices",
		Body: []byte(`{"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.missing.example"},
			"spec": {"group": "missing.example", "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 1,
			"insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": "missing"}}}`)}, nil))
	testkit.Must(t, harness.Await(within(t, bound), "a request times out", func(ctx context.Context) error {
		err := c.API.Do(ctx, client.Request{Method: http.MethodPost, Path: "/api/v1/namespaces/default/configmaps", Query: "timeout=1ns",
			Body: []byte(`{"metadata": {"generateName": "late-"}}`)}, nil)
		if apierrors.IsTimeout(err) {
			return nil
		}
		return errors.Join(errors.New("no timeout"), err)
	}))
}

func checkMixinSeries(t *testing.T, p prometheusServer) {
	data, err := os.ReadFile("testdata/mixin.txt")
	testkit.Must(t, err)
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		name, labels, _ := strings.Cut(strings.TrimSuffix(words[2], "}"), "{")
		series := name + `{job="` + words[1] + `",` + labels + "}"
		switch explained := len(words) > 3; {
		case words[0] == "served":
			p.awaitData(t, series)
		case words[0] == "absent" && explained:
			p.awaitData(t, "absent("+series+`) and on () up{job="`+words[1]+`"} == 1`)
		case words[0] != "kernel" || !explained:
			t.Errorf("mixin.txt: the state is unknown, or has no reason: %s", line)
		}
	}
}

// seriesOfAlerts returns the metrics that the alerts name, with their matchers for equality. An alert without a test is an error.
func seriesOfAlerts(t *testing.T) (all []string) {
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	testkit.Must(t, yaml.Unmarshal([]byte(shipped(t, "alerts.yaml")), &file))
	// Functions are followed by a parenthesis, and of the labels only secret_name has an underscore.
	series := regexp.MustCompile(`\b([a-z]+(?:_[a-z]+)+)(\{[^}~]*\}|\{[^}]*\}|\(|)`)
	tests := shipped(t, "alerts_test.yaml")
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			if !strings.Contains(tests, "- alertname: "+rule.Alert+"\n") {
				t.Errorf("alerts_test.yaml does not let %s fire", rule.Alert)
			}
			for _, m := range series.FindAllStringSubmatch(rule.Expr, -1) {
				name := m[1]
				rest := m[2]
				switch {
				case rest == "(" || name == "secret_name" || name == "group_left":
				case strings.Contains(rest, "~"): // it selects faults
					all = append(all, name)
				default:
					all = append(all, name+rest)
				}
			}
		}
	}
	if len(all) == 0 {
		t.Fatal("the alerts name no series")
	}
	return all
}

func dashboardQueries(t *testing.T) (all []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	testkit.Must(t, json.Unmarshal([]byte(shipped(t, "dashboard.json")), &dashboard))
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, strings.ReplaceAll(target.Expr, "$__rate_interval", "5m"))
		}
	}
	if len(all) == 0 {
		t.Fatal("the dashboard has no query")
	}
	return all
}
