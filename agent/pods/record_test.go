package pods_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit"
)

// stoppedAgent describes a running pod with a file in its emptyDir, on a node whose agent is stopped.
type stoppedAgent struct {
	*node
	pod          *corev1.Pod
	pid          int
	record, file string
}

func newStoppedAgent(t *testing.T) stoppedAgent {
	n := newNode(t)
	pod := newPod("app", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	n.api.create(pod)
	n.waitReady("app")
	dir := filepath.Join(n.cfg.DataDir, "pods", string(pod.UID))
	s := stoppedAgent{node: n, pod: pod, pid: n.shim(pod).Containers[0].PID,
		record: filepath.Join(dir, "record.json"), file: filepath.Join(dir, "volumes", "v", "data", "file")}
	testkit.Must(t, os.WriteFile(s.file, []byte("data"), 0o600))
	n.stop()
	return s
}

// hideRecord puts a link to itself in the record's place, which not even root can read.
func (s stoppedAgent) hideRecord(t *testing.T) (hidden string) {
	hidden = s.record + ".hidden"
	testkit.Must(t, os.Rename(s.record, hidden))
	testkit.Must(t, os.Symlink(s.record, s.record))
	return hidden
}

func TestAnUnreadableRecordLeavesItsPodAlone(t *testing.T) {
	t.Parallel()
	s := newStoppedAgent(t)
	hidden := s.hideRecord(t)
	s.start()
	s.await("an Event", func() bool { return s.api.hasEvent("FailedSync") || s.api.hasEvent("Killing") })
	if err := unix.Kill(s.pid, 0); err != nil || s.api.hasEvent("Killing") {
		t.Fatalf("the container was killed: %v, %q", err, s.api.eventList())
	}

	testkit.Must(t, os.Rename(hidden, s.record))
	s.api.change("app", func(p *corev1.Pod) { p.Status.Conditions = nil })
	s.waitReady("app") // only a worker with a record writes the status
	if pid := s.shim(s.pod).Containers[0].PID; pid != s.pid {
		t.Errorf("the container has PID %d, want %d", pid, s.pid)
	}
	_, err := os.Stat(s.file)
	testkit.Must(t, err)
}

func TestAPodWithAnUnreadableRecordCanBeDeleted(t *testing.T) {
	t.Parallel()
	s := newStoppedAgent(t)
	s.hideRecord(t)
	s.start()
	s.api.delete("app", 30)
	s.waitGone("app")
}

// A power cut can leave the record empty, because it is not synced.
func TestADamagedRecordDoesNotCostAPodItsEmptyDir(t *testing.T) {
	t.Parallel()
	s := newStoppedAgent(t)
	testkit.Must(t, os.Truncate(s.record, 0))
	s.api.change("app", func(p *corev1.Pod) { p.Status.Conditions = nil })
	s.start()
	s.waitReady("app")
	if pid := s.shim(s.pod).Containers[0].PID; pid == s.pid {
		t.Error("the container was not restarted")
	}
	_, err := os.Stat(s.file)
	testkit.Must(t, err)
}
