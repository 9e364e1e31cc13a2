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

// containerRunner runs commands in one attempt of a container.
type containerRunner struct {
	shim *client.Shim
	id   string
}

// Run runs a command and waits for it to exit. It implements probe.Runner.
func (r containerRunner) Run(ctx context.Context, args []string, limit int, started func()) (int, string, error) {
	e, err := r.shim.Exec(ctx, r.id, protocol.Exec{Args: args})
	if err != nil {
		return 0, "", err
	}
	defer e.Close()
	started() // the shims of all releases answer once the command runs
	out := &headWriter{limit: limit}
	// After an error the output may be incomplete.
	result, err := e.Output(out, out)
	return result.ExitCode, string(out.kept), err
}

// Container finds a running container for exec or attach. Like the kubelet, it returns NotFound for a pod that is not on
// this node, and InternalError for a container that is not running.
func (m *Manager) Container(ctx context.Context, namespace, pod, container string) (client.Container, error) {
	w := m.find(namespace, pod)
	if w == nil {
		return client.Container{}, apierrors.NewNotFound(corev1.Resource("pods"), pod)
	}
	number, done, started := w.state.logs.find(container, false)
	desired, _ := w.state.desired() // a pod that is gone still has its last spec
	if !started || findContainer(desired, container) == nil {
		return client.Container{}, internalError("container not found (%q)", container)
	}
	select {
	case <-done:
		return client.Container{}, internalError("container %q in pod %q is no longer running", container, pod)
	default:
	}
	shim, err := client.Attach(ctx, w.state.runDir, w.state.log)
	if err != nil {
		return client.Container{}, err
	}
	return shim.Container(attemptID(container, number)), nil
}

// PodNetwork returns the address of a pod on this node, and the path of its network namespace. The path is empty for a pod
// on the host network. Errors are Kubernetes status errors.
func (m *Manager) PodNetwork(namespace, pod string) (addr netip.Addr, netns string, err error) {
	w := m.find(namespace, pod)
	if w == nil {
		return addr, "", apierrors.NewNotFound(corev1.Resource("pods"), pod)
	}
	desired, _ := w.state.desired()
	if addr, err = netip.ParseAddr(desired.Status.PodIP); err != nil {
		return addr, "", internalError("pod %q has no network; its phase is %q", pod, desired.Status.Phase)
	}
	if desired.Spec.HostNetwork {
		return addr, "", nil
	}
	return addr, filepath.Join(w.state.runDir, protocol.NamespaceIn, "net"), nil
}

// internalError returns the kubelet's response to a request that it cannot serve: status 500 with just the message.
func internalError(format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: http.StatusInternalServerError,
		Reason: metav1.StatusReasonInternalError, Message: fmt.Sprintf(format, args...)}}
}

// attemptID returns the ID of an attempt of a container in its shim.
func attemptID(container string, number int) string { return fmt.Sprintf("%s-%d", container, number) }

// headWriter keeps the first bytes that are written to it, and discards the rest.
type headWriter struct {
	kept  []byte
	limit int
}

func (h *headWriter) Write(p []byte) (int, error) {
	h.kept = append(h.kept, p[:min(len(p), h.limit-len(h.kept))]...)
	return len(p), nil
}

// target returns a snapshot of a running container for its probes and hooks, which run in other goroutines.
func (box *sandbox) target(c *corev1.Container, f *status.Container) probe.Target {
	return box.withSecretArguments(probe.Target{Container: c, PodIP: box.state.rec.Facts.PodIP, Runner: containerRunner{box.shim, f.ID}})
}
