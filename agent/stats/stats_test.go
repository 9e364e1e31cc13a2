package stats_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/testkit"
)

// TestMain lets the test's program be a container that is busy.
func TestMain(m *testing.M) {
	if path := os.Getenv("BUSY_IN"); path != "" {
		g, err := cgroup.Open(path)
		if err == nil {
			err = g.Add(os.Getpid())
		}
		if disk := os.Getenv("WORK_DISK"); disk != "" && err == nil {
			err = work(disk, os.Getenv("WORK_FILE"))
		}
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		// The group is charged only for memory that is touched after joining.
		memory := strings.Repeat("x", 8<<20)
		fmt.Println("joined")
		go func() {
			_, _ = io.ReadAll(os.Stdin) // until the test ends
			os.Exit(0)
		}()
		for {
			runtime.KeepAlive(memory)
		}
	}
	os.Exit(m.Run())
}

// busyPod is a pod with a container that takes all the processor time it can get.
func busyPod(t *testing.T, root string, prepare ...func(*cgroup.Group, *exec.Cmd)) *corev1.Pod {
	uid := types.UID(fmt.Sprint(time.Now().UnixNano()))
	g, err := cgroup.Open(fmt.Sprintf("%s/pod%s/work-3", root, uid))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), "BUSY_IN="+g.Path())
	for _, p := range prepare {
		p(g, cmd)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Wait()
		top, err := cgroup.Open(root)
		if err == nil {
			err = top.Remove(context.Background())
		}
		if err != nil {
			t.Error(err)
		}
	})
	var said string
	if _, err := fmt.Fscanln(out, &said); err != nil || said != "joined" {
		t.Fatalf("join: %q, %v", said, err)
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "busy", UID: uid}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "work", Image: "busy:1", ContainerID: "holt://u.work-3", State: corev1.ContainerState{
		Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}}}
	return pod
}

func TestMeasuresContainers(t *testing.T) {
	testkit.RequireRoot(t)
	root := fmt.Sprintf("/holt-stats-test-%d", os.Getpid())
	pods := []*corev1.Pod{busyPod(t, root), {ObjectMeta: metav1.ObjectMeta{Name: "not there yet", UID: "none"}}}
	group := func(pod *corev1.Pod) string { return root + "/pod" + string(pod.UID) }
	written := t.TempDir()
	for i, name := range []string{"a", "deep/b", "deep/er/c"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(written, name)), 0o755),
			os.WriteFile(filepath.Join(written, name), make([]byte, 1<<20), 0o600),
			os.Link(filepath.Join(written, name), fmt.Sprintf("%s/link%d", written, i)), // counts once
			os.Symlink("/usr", fmt.Sprintf("%s/away%d", written, i))); err != nil {      // and leads nowhere
			t.Fatal(err)
		}
	}
	places := func(*corev1.Pod) stats.Places {
		return stats.Places{Written: map[string]string{"work": written}, Volumes: map[string]string{"v": filepath.Join(written, "deep"), "none": written + "/none"},
			Files: map[string]string{"etc": written}}
	}
	m := stats.New(stats.Config{Node: "n1", Data: written, Images: written, Places: places, Group: group, Pods: func() []*corev1.Pod { return pods },
		Claims: func(*corev1.Pod) []stats.Claim { return nil }, NetworkNamespace: noSandbox, Interval: 20 * time.Millisecond}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Run(ctx)
	}()
	defer func() {
		cancel()
		<-done
	}()
	s := await(t, m)
	c := s.Pods[0].Containers[0]
	if c.Name != "work" || *c.CPU.UsageNanoCores == 0 || *c.Memory.WorkingSetBytes == 0 {
		t.Errorf("summary %+v", s)
	}
	disk := *c.Rootfs.UsedBytes
	v := s.Pods[0].Volumes
	if disk < 3*mib || disk > 4*mib || len(v) != 2 || v[1].Name != "v" ||
		*v[1].UsedBytes < mib || *v[1].UsedBytes > 3*mib || *s.Pods[0].Disk.UsedBytes < 7*mib || *s.Pods[0].Disk.InodesUsed < 10 {
		t.Errorf("on the disk: %d bytes, volumes %+v, all %+v", disk, v, s.Pods[0].Disk)
	}
	if n := m.Look().Node; n.FS == nil || *n.FS.CapacityBytes < *n.FS.AvailableBytes || n.Runtime.ImageFS == nil || *n.PIDs.Used <= 0 || *n.PIDs.Most < *n.PIDs.Used {
		t.Errorf("the node: %+v", n)
	}
	_, text := ask(m, "/metrics/resource")
	for _, want := range []string{`container_cpu_usage_seconds_total{container="work",namespace="default",pod="busy"} `,
		`pod_memory_working_set_bytes{namespace="default",pod="busy"} `, "node_memory_working_set_bytes ", "resource_scrape_error 0"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	_, text = ask(m, "/metrics/cadvisor")
	labels := `id="` + group(pods[0]) + `/work-3",image="busy:1",name="u.work-3",namespace="default",pod="busy"} `
	for _, want := range []string{`container_cpu_usage_seconds_total{container="work",cpu="total",` + labels,
		`container_memory_working_set_bytes{container="work",` + labels, "container_memory_rss{"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}

// A pod that was deleted by force ends beside the one that takes its name.
func TestPodsOfOneNameHideNoOthers(t *testing.T) {
	testkit.RequireRoot(t)
	var pods []*corev1.Pod
	groups := map[*corev1.Pod]string{}
	for i, name := range []string{"busy", "busy", "other"} {
		root := fmt.Sprintf("/holt-stats-test-%d-%d", os.Getpid(), i)
		pod := busyPod(t, root)
		pod.Name = name
		groups[pod] = root + "/pod" + string(pod.UID)
		pods = append(pods, pod)
	}
	m := stats.New(stats.Config{Node: "n1", Data: "/", Images: "/", Pods: func() []*corev1.Pod { return pods },
		Group: func(pod *corev1.Pod) string { return groups[pod] }, NetworkNamespace: noSandbox}, slog.New(slog.DiscardHandler))
	for _, path := range []string{"/metrics/resource", "/metrics/cadvisor"} {
		if code, text := ask(m, path); code != 200 || !strings.Contains(text, `pod="busy"`) || !strings.Contains(text, `pod="other"`) {
			t.Errorf("%s: %d\n%s", path, code, text)
		}
	}
}

func noSandbox(*corev1.Pod) string { return "/no/such/namespace" }

func ask(m *stats.Meter, path string) (int, string) {
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code, w.Body.String()
}

// await waits for a summary in which the container and the node have a rate.
func await(t *testing.T, m *stats.Meter) nodestats.Summary {
	deadline := time.After(30 * time.Second)
	for tick := time.NewTicker(10 * time.Millisecond); ; {
		var s nodestats.Summary
		if code, text := ask(m, "/stats/summary"); code == 200 {
			if err := json.Unmarshal([]byte(text), &s); err != nil {
				t.Fatal(err)
			}
			if len(s.Pods) == 1 && len(s.Pods[0].Containers) == 1 {
				rate := s.Pods[0].Containers[0].CPU.UsageNanoCores
				if rate == nil {
					t.Fatalf("a new container has no rate: %s", text)
				}
				if *rate > 0 && s.Pods[0].Disk != nil && s.Node.CPU.UsageNanoCores != nil {
					return s
				}
			}
		}
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("no rate: %+v", s)
		}
	}
}
