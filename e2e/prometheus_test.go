package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// monitoringFiles is the folder of the files that the packages ship.
const monitoringFiles = "../packaging/monitoring"

// prometheusServer is the URL of a running Prometheus.
type prometheusServer string

// startPrometheus runs bin/prometheus with the shipped configuration and rights, until the test ends.
func startPrometheus(t *testing.T, c *harness.Cluster) prometheusServer {
	dir := t.TempDir()
	testkit.Must(t, c.NewNamespace(within(t, bound), "monitoring"))
	kubectl(t, c, "apply", "-f", monitoringFiles+"/rbac.yaml")
	log, err := os.Create(filepath.Join(dir, "log"))
	testkit.Must(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), "../bin/prometheus", "--config.file="+scrapeConfig(t, c, dir),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address=127.0.0.1:0")
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; get it with: make prometheus", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	var address [][]byte
	listening := regexp.MustCompile(`"Listening on".* address=(\S+)\s`)
	testkit.Must(t, harness.Await(within(t, bound), "Prometheus listens", func(context.Context) error {
		text, _ := os.ReadFile(log.Name())
		address = listening.FindSubmatch(text)
		if address == nil {
			return fmt.Errorf("its log is %s", text)
		}
		return nil
	}))
	return prometheusServer("http://" + string(address[1]))
}

// scrapeConfig writes the shipped configuration for a Prometheus outside of a pod. Debian builds Prometheus without the
// discovery of Kubernetes, so the targets are listed with the labels that the discovery gives them.
func scrapeConfig(t *testing.T, c *harness.Cluster, dir string) string {
	const account = "/var/run/secrets/kubernetes.io/serviceaccount"
	write := func(name string, data []byte) { testkit.Must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600)) }
	write("token", []byte(kubectl(t, c, "create", "token", "-n", "monitoring", "prometheus")))
	write("ca.crt", c.Identity().Trust().AuthorityPEM)
	write("alerts.yaml", []byte(shipped(t, "alerts.yaml")))
	var config struct {
		Global map[string]string `json:"global"`
		Rules  []string          `json:"rule_files"`
		Jobs   []map[string]any  `json:"scrape_configs"`
	}
	testkit.Must(t, yaml.Unmarshal([]byte(strings.ReplaceAll(shipped(t, "prometheus.yaml"), account, dir)), &config))
	config.Global["scrape_interval"] = "3s"
	agent := c.Agents()[0]
	targets := map[any][3]string{
		"endpoints": {strings.TrimPrefix(harness.URL(c.Servers()[0]), "https://"), "__meta_kubernetes_service_name", "kubernetes"},
		"node":      {net.JoinHostPort(agent.Address, "10250"), "__meta_kubernetes_node_name", agent.Name},
	}
	for _, job := range config.Jobs {
		target := targets[job["kubernetes_sd_configs"].([]any)[0].(map[string]any)["role"]]
		delete(job, "kubernetes_sd_configs")
		job["static_configs"] = []any{map[string]any{"targets": target[:1], "labels": map[string]string{target[1]: target[2]}}}
	}
	data, err := yaml.Marshal(config)
	testkit.Must(t, err)
	write("prometheus.yaml", data)
	return filepath.Join(dir, "prometheus.yaml")
}

func shipped(t *testing.T, name string) string {
	data, err := os.ReadFile(filepath.Join(monitoringFiles, name))
	testkit.Must(t, err)
	return string(data)
}

// query returns the present values of an expression.
func (p prometheusServer) query(ctx context.Context, expression string) (values []float64, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, string(p)+"/api/v1/query?query="+url.QueryEscape(expression), nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []struct{ Value [2]any } }
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || answer.Error != "" {
		return nil, fmt.Errorf("%s: %s %v", response.Status, answer.Error, err)
	}
	for _, r := range answer.Data.Result {
		value, err := strconv.ParseFloat(fmt.Sprint(r.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// awaitData waits until each expression has a result.
func (p prometheusServer) awaitData(t *testing.T, expressions ...string) {
	t.Helper()
	ctx := within(t, 2*bound)
	for _, e := range expressions {
		testkit.Must(t, harness.Await(ctx, "Prometheus has data for "+e, func(ctx context.Context) error {
			values, err := p.query(ctx, e)
			if err == nil && len(values) == 0 {
				err = errors.New("the result is empty")
			}
			return err
		}))
	}
}
