package pods_test

import (
	"os/exec"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/testkit"
)

// A handler that is a program runs a pod to its end, with all that pods have.
func TestARuntimeThatIsAProgram(t *testing.T) {
	t.Parallel()
	program, err := exec.LookPath("runc")
	if err != nil {
		testkit.NotApplicable(t, err)
	}
	n := newNode(t, func(c *pods.Config) { c.Runtimes = map[string]string{"other": program} })
	class := "other"
	pod := newPod("elsewhere", container("main", "cat", "/etc/hostname"), container("beside", "sleep"))
	pod.Spec.RuntimeClassName = &class
	n.api.create(pod)
	n.waitPod("elsewhere", "half done", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 2 && s[0].State.Terminated != nil && s[0].State.Terminated.ExitCode == 0 && s[1].State.Running != nil
	})
	if got := n.log("elsewhere", "main"); got != "elsewhere\n" {
		t.Errorf("it said %q", got)
	}
	n.api.delete("elsewhere", 10)
	n.waitGone("elsewhere")
}
