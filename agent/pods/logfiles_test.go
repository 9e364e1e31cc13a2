package pods_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/testkit"
)

func TestCollectorsFindALogByItsContainersID(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.Timing.RestartMax, c.Timing.Sweep = time.Minute, 10*time.Millisecond })
	foreign := filepath.Join(n.cfg.Paths.PodLogs(), "default_of-a-kubelet_1")
	testkit.Must(t, os.MkdirAll(foreign, 0o755))
	pod := newPod("crash", container("main", "exit", "4"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	hashed := regexp.MustCompile(`^holt://([0-9a-f]{64})$`)
	linked := func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		if len(s) != 1 || s[0].RestartCount < 3 || !hashed.MatchString(s[0].ContainerID) {
			return false
		}
		links, _ := os.ReadDir(n.cfg.Paths.ContainerLogs())
		text, _ := os.ReadFile(filepath.Join(n.cfg.Paths.ContainerLogs(), hashed.ReplaceAllString(s[0].ContainerID, "crash_default_main-$1.log")))
		return len(links) <= 2 && strings.Contains(string(text), "exiting with 4")
	}
	n.waitPod("crash", "linked, without the links of removed logs", linked)
	testkit.Must(t, os.Remove(foreign)) // no sweep has taken it
}
