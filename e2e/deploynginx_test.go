package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// nginxConfig looks both names up only once, when nginx starts. It can bind only an address of its own pod.
const nginxConfig = `daemon off; master_process off; user root; pid /tmp/pid; error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
  server { listen front:80; location / { proxy_pass http://app:8080; } }
}`

// nginxProject takes nginx's node, and the app's version and replicas. The app lists no port.
const nginxProject = `services:
  front:
    image: holt.local/nginx:1
    ports: ["8099:80"]
    depends_on: [app]
    deploy: {placement: {constraints: ["node.hostname == %[1]s"]}}
  app:
    image: holt.local/whoami:%[2]d
    restart: always
    deploy: {replicas: %[3]d, placement: {constraints: ["node.hostname != %[1]s"]}}
`

// withNginx adds an image of Debian's nginx to the example images.
func withNginx(t *testing.T) harness.Programs {
	nginx := filepath.Join(filepath.Dir(programs.Images), "nginx/usr/sbin/nginx")
	layer := ociarchive.Layer{
		"/nginx":      {Source: nginx, Mode: 0o755},
		"/nginx.conf": {Data: []byte(nginxConfig)},
		"/etc/passwd": {Data: []byte("root:x:0:0::/:/\n")},
		"/etc/group":  {Data: []byte("root:x:0:\n")},
		"/tmp/":       {Mode: 0o1777},
	}
	if err := debianimage.AddLibraries(layer, nginx); err != nil {
		t.Fatalf("%v; run make bin/nginx", err)
	}
	spec := ociarchive.Spec{Name: "holt.local/nginx:1", Layers: []ociarchive.Layer{layer}, Uncompressed: true}
	spec.Config.Cmd = []string{"/nginx", "-e", "stderr", "-c", "/nginx.conf"}
	own := programs
	own.Images = t.TempDir()
	testkit.Must(t, os.CopyFS(own.Images, os.DirFS(programs.Images)))
	testkit.Must(t, debianimage.Refresh(filepath.Join(own.Images, "nginx.tar"), spec))
	return own
}

// TestDeployBehindNginx replaces the pods of an app in every way, while one nginx process forwards to it.
func TestDeployBehindNginx(t *testing.T) {
	testkit.Gate(t, "e2e-deploy")
	sideBySide(t, long)
	c := ownClusterOf(t, withNginx(t), harness.Size{Servers: 1, Agents: 3})
	const namespace = "proxied"
	frontNode := c.Agents()[0]
	url := nodeURL(frontNode, 8099)
	file := filepath.Join(t.TempDir(), "compose.yaml")
	run := func(args ...string) string {
		t.Helper()
		return holt(t, append(args, "--kubeconfig", c.Local.Kubeconfig())...)
	}
	deploy := func(version, replicas int) {
		t.Helper()
		testkit.Must(t, os.WriteFile(file, fmt.Appendf(nil, nginxProject, frontNode.Name, version, replicas), 0o644))
		run("deploy", "--yes", "--name", namespace, "-f", file)
	}
	awaitPods := func(service string, count int, where func(*corev1.Pod) bool) []corev1.Pod {
		t.Helper()
		pods, err := c.AwaitPods(within(t, bound), namespace, "app.kubernetes.io/name="+service, count, where)
		testkit.Must(t, err)
		return pods
	}
	// awaitAnswer waits until nginx forwards to the pod.
	awaitAnswer := func(pod corev1.Pod) (answer harness.Answer) {
		t.Helper()
		testkit.Must(t, harness.Await(within(t, bound), "nginx reaches "+pod.Name, func(ctx context.Context) (err error) {
			answer, err = harness.Ask(ctx, url)
			if err == nil && answer.Pod != pod.Name {
				return fmt.Errorf("%s has answered", answer.Pod)
			}
			return err
		}))
		return answer
	}
	runsVersion := func(version string) func(*corev1.Pod) bool {
		return func(p *corev1.Pod) bool { return strings.Contains(p.Spec.Containers[0].Image, "whoami:"+version) }
	}

	deploy(1, 1)
	front := awaitPods("front", 1, nil)
	if got := awaitAnswer(awaitPods("app", 1, nil)[0]).Client; got != front[0].Status.PodIP {
		t.Errorf("the app sees the client %s, but nginx has the address %s", got, front[0].Status.PodIP)
	}

	load := harness.StartLoad(50, url)
	deploy(2, 1)
	awaitAnswer(awaitPods("app", 1, runsVersion("2"))[0])
	deploy(2, 2)
	for _, pod := range awaitPods("app", 2, nil) {
		awaitAnswer(pod)
	}
	deploy(1, 1)
	run("project", "rollback", "--yes", "--name", namespace)
	awaitAnswer(awaitPods("app", 2, runsVersion("2"))[0])
	deploy(2, 1)
	drained := awaitPods("app", 1, nil)[0].Spec.NodeName
	kubectl(t, c, "drain", drained, "--timeout=90s")
	moved := awaitPods("app", 1, func(p *corev1.Pod) bool { return p.Spec.NodeName != drained })[0]
	awaitAnswer(moved)
	kubectl(t, c, "uncordon", drained)
	if report := load.Stop(); report.Failed > 0 || report.Sent == 0 {
		t.Errorf("requests through nginx were lost: %s", report)
	}
	if status := run("status", "-n", namespace); !strings.Contains(status, "No problems found") {
		t.Errorf("holt status finds a problem:\n%s", status)
	}

	testkit.Must(t, c.Local.Kill(within(t, bound), moved.Spec.NodeName))
	testkit.Must(t, harness.Await(within(t, bound), "nginx reaches the app after its failover", func(ctx context.Context) error {
		_, err := harness.Ask(ctx, url)
		return err
	}))
	before := harness.Lives(front)
	if now := harness.Lives(awaitPods("front", 1, nil)); !slices.Equal(before, now) {
		t.Errorf("nginx was restarted: it was %v, and is %v", before, now)
	}
}
