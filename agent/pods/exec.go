package pods

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// inside runs commands in one attempt of a container.
type inside struct {
	shim *client.Shim
	id   string
}

// Run runs a command to its end; see probe.Runner.
func (i inside) Run(ctx context.Context, args []string, limit int, started func()) (int, string, error) {
	e, err := i.shim.Exec(ctx, i.id, protocol.Exec{Args: args})
	if err != nil {
		return 0, "", err
	}
	defer e.Close()
	started() // the shims of all releases answer once the command runs
	out := &head{limit: limit}
	result, err := e.Output(out, out)
	return result.ExitCode, string(out.kept), err
}

// Container finds a container that runs, for a caller that executes something in it or attaches to it. Errors are the
// API's, in the kubelet's words: NotFound for a pod that is not here, InternalError for a container that does not run.
func (m *Manager) Container(ctx context.Context, namespace, pod, container string) (client.Container, error) {
	w := m.find(namespace, pod)
	if w == nil {
		return client.Container{}, apierrors.NewNotFound(corev1.Resource("pods"), pod)
	}
	number, done, ok := w.state.logs.find(container, false)
	if desired, _ := w.state.desired(); !ok || findContainer(desired, container) == nil {
		return client.Container{}, refusal("container not found (%q)", container)
	}
	select {
	case <-done:
		return client.Container{}, refusal("container %q in pod %q does not run any more", container, pod)
	default:
	}
	shim, err := client.Attach(ctx, w.state.runs, w.state.log)
	if err != nil {
		return client.Container{}, err
	}
	return shim.Container(attemptID(container, number)), nil
}

// PodNetwork gives the address of a pod that runs here, and the path of its network namespace, which is empty for a pod
// that has none of its own. Errors are the API's.
func (m *Manager) PodNetwork(namespace, pod string) (addr netip.Addr, netns string, err error) {
	w := m.find(namespace, pod)
	if w == nil {
		return addr, "", apierrors.NewNotFound(corev1.Resource("pods"), pod)
	}
	desired, _ := w.state.desired()
	if addr, err = netip.ParseAddr(desired.Status.PodIP); err != nil {
		return addr, "", refusal("pod %q has no network; its phase is %q", pod, desired.Status.Phase)
	}
	if desired.Spec.HostNetwork {
		return addr, "", nil
	}
	return addr, filepath.Join(w.state.runs, protocol.NamespaceIn, "net"), nil
}

// refusal is what the kubelet answers for what cannot be done: 500 with no more than the text.
func refusal(format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError,
		Reason: metav1.StatusReasonInternalError, Message: fmt.Sprintf(format, args...)}}
}

// attemptID names an attempt of a container in its shim.
func attemptID(container string, number int) string { return fmt.Sprintf("%s-%d", container, number) }

// head keeps the first bytes that are written to it.
type head struct {
	kept  []byte
	limit int
}

func (h *head) Write(p []byte) (int, error) {
	h.kept = append(h.kept, p[:min(len(p), h.limit-len(h.kept))]...)
	return len(p), nil
}

// target is a container that runs, for its probes and hooks. It holds no more than what is true now.
func (box *sandbox) target(c *corev1.Container, f *status.Container) probe.Target {
	return probe.Target{Container: c, PodIP: box.state.rec.Facts.PodIP, Runner: inside{box.shim, f.ID}}
}
