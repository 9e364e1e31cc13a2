package pods_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/testkit"
)

func TestCollectorsFindALogByItsContainersID(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.RestartMax = time.Minute
		c.Timing.Sweep = 10 * time.Millisecond
	})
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

func TestTheKeptLogHasTheLastRevisionOfItsPod(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.stop()
	store := logstore.Open(t.TempDir(), n.cfg.Paths, slog.New(slog.DiscardHandler))
	defer store.Close()
	n.retire = store.Retire
	n.start()
	pod := newPod("crash", container("main", "exit", "4"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	n.api.create(pod)
	n.waitPod("crash", "failed", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed })
	n.api.remove("crash")
	var found []podlogs.Pod
	n.await("the log to be kept", func() bool {
		found = store.Find(podlogs.Find{Namespace: "default", Name: "crash"}, nil)
		return len(found) == 1
	})
	if found[0].Revision == 0 {
		t.Errorf("%+v has no revision", found[0])
	}
}

func TestAPodThatIsDeletedWithoutAnAgentKeepsItsLogAndOwner(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("crash", container("main", "exit", "4"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.OwnerReferences = []metav1.OwnerReference{{Kind: "Job", Name: "backup", Controller: new(true)}}
	n.api.create(pod)
	n.waitPod("crash", "failed", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed })
	n.stop()
	n.api.remove("crash")
	store := logstore.Open(t.TempDir(), n.cfg.Paths, slog.New(slog.DiscardHandler))
	defer store.Close()
	n.retire = store.Retire
	n.start()
	var found []podlogs.Pod
	n.await("the log to be kept", func() bool {
		found = store.Find(podlogs.Find{Namespace: "default", Owners: []string{"backup"}}, nil)
		return len(found) == 1
	})
	answer := store.Read(t.Context(), podlogs.Read{Sources: []podlogs.Source{{ID: found[0].ID}}, Limit: podlogs.Limit{Lines: 1, Bytes: 1000}})
	if len(answer.Lines) != 1 || answer.Lines[0].Text != "exiting with 4" {
		t.Errorf("%+v", answer)
	}
}
