package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
)

// defaultContainerAnnotation names the container that kubectl means when none is named.
const defaultContainerAnnotation = "kubectl.kubernetes.io/default-container"

// logQuery lists the parameters of pods/log that the agent understands. logFlags lists the parameters that need no value.
var (
	logQuery = []string{"tailLines", "sinceSeconds", "sinceTime", "limitBytes", "stream"}
	logFlags = []string{"follow", "timestamps", "previous"}
)

// podLogs passes on the logs of containers from the agents of their nodes.
type podLogs struct {
	store   *storage.Store
	agents  AgentDialer    // if nil, every request fails
	timeout requestTimeout // for finding the pod and its node; the log itself has no timeout
}

// pass copies the log from the node's agent to the client. An error means that nothing was sent to the client yet.
func (l *podLogs) pass(w http.ResponseWriter, r *request) error {
	pod, node, err := l.podAndNode(r)
	if err != nil {
		return err
	}
	previous := isTrue(r.query, "previous")
	container, err := logContainer(pod, r.query.Get("container"))
	if err != nil {
		return err
	}
	if err := checkStarted(pod, container, previous); err != nil {
		return err
	}
	if l.agents == nil {
		return apierrors.NewServiceUnavailable("this server cannot reach agents")
	}
	base, transport, err := l.agents.Agent(node)
	if err != nil {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("node %s cannot be reached: %v", node.Name, err))
	}
	u := base.JoinPath("logs", pod.Namespace, pod.Name, container)
	u.RawQuery = agentQuery(r.query, pod)
	ctx, cancel := context.WithCancel(r.http.Context())
	defer cancel()
	out, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	res, err := transport.RoundTrip(out) // no client: redirects are not followed
	if err != nil {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("node %s cannot be reached: %v", node.Name, err))
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		// The error quotes as much of the agent's response as can be read.
		return agentError(res, node.Name)
	}
	// These calls report their own failures: a failed handshake gets an error response, and a failed copy aborts the stream.
	if !websocket.IsWebSocketUpgrade(r.http) {
		stream(w, res.Body)
	} else if socket := acceptWebSocket(w, r.http, []string{binaryProtocol, base64Protocol}, cancel); socket != nil {
		socket.sendLog(res.Body)
	}
	return nil
}

func (l *podLogs) podAndNode(r *request) (*corev1.Pod, *corev1.Node, error) {
	ctx, cancel := context.WithTimeout(r.http.Context(), time.Duration(l.timeout))
	defer cancel()
	if err := l.store.Linearize(ctx); err != nil {
		return nil, nil, err
	}
	v := l.store.View()
	o, ok := v.Get(r.key())
	if !ok {
		return nil, nil, apierrors.NewNotFound(r.resource(), r.info.Name)
	}
	pod, ok := o.Value.(*corev1.Pod)
	if !ok {
		return nil, nil, errNoRoute()
	}
	if pod.Spec.NodeName == "" {
		return nil, nil, badRequest("pod %s does not have a host assigned", pod.Name)
	}
	n, ok := v.Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	if !ok {
		return nil, nil, apierrors.NewNotFound(corev1.Resource("nodes"), pod.Spec.NodeName)
	}
	node, ok := n.Value.(*corev1.Node)
	if !ok {
		return nil, nil, apierrors.NewInternalError(errors.New("nodes are not registered as Node"))
	}
	return pod, node, nil
}

func agentQuery(q url.Values, pod *corev1.Pod) string {
	out := url.Values{"uid": {string(pod.UID)}}
	for _, k := range logQuery {
		if v := q.Get(k); v != "" {
			out.Set(k, v)
		}
	}
	for _, k := range logFlags {
		if isTrue(q, k) {
			out.Set(k, "true")
		}
	}
	return out.Encode()
}

// logContainer picks the container: the named one, the only one, or the pod's default one.
func logContainer(pod *corev1.Pod, name string) (string, error) {
	regular := containerNames(pod.Spec.Containers)
	initNames := containerNames(pod.Spec.InitContainers)
	if name == "" {
		name = pod.Annotations[defaultContainerAnnotation]
	}
	if name == "" {
		if len(regular) == 1 {
			return regular[0], nil
		}
		msg := fmt.Sprintf("a container name must be specified for pod %s, choose one of: %s", pod.Name, regular)
		if len(initNames) > 0 {
			msg += fmt.Sprintf(" or one of the init containers: %s", initNames)
		}
		return "", badRequest("%s", msg)
	}
	if slices.Contains(regular, name) || slices.Contains(initNames, name) {
		return name, nil
	}
	for i := range pod.Spec.EphemeralContainers {
		if pod.Spec.EphemeralContainers[i].Name == name {
			return name, nil
		}
	}
	return "", badRequest("container %s is not valid for pod %s", name, pod.Name)
}

func containerNames(containers []corev1.Container) []string {
	names := make([]string, len(containers))
	for i, c := range containers {
		names[i] = c.Name
	}
	return names
}

// checkStarted returns an error, in Kubernetes' wording, if the container cannot have written a log yet.
func checkStarted(pod *corev1.Pod, container string, previous bool) error {
	statuses := slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses, pod.Status.EphemeralContainerStatuses)
	for _, st := range statuses {
		if st.Name != container {
			continue
		}
		switch {
		case previous && st.LastTerminationState.Terminated == nil:
			return badRequest("previous terminated container %q in pod %q not found", container, pod.Name)
		case previous, st.State.Running != nil, st.State.Terminated != nil, st.LastTerminationState.Terminated != nil:
			return nil
		case st.State.Waiting != nil:
			return errWaiting(pod, container, st.State.Waiting.Reason)
		}
		return errWaiting(pod, container, "")
	}
	return errWaiting(pod, container, "ContainerCreating")
}

func errWaiting(pod *corev1.Pod, container, reason string) error {
	switch reason {
	case "ErrImagePull":
		reason = "image can't be pulled"
	case "ImagePullBackOff":
		reason = "trying and failing to pull image"
	case "":
		return badRequest("container %q in pod %q is not available", container, pod.Name)
	}
	return badRequest("container %q in pod %q is waiting to start: %s", container, pod.Name, reason)
}

// agentError passes an agent's 400 or 404 on to the client. Any other status becomes an internal error that names the node.
func agentError(res *http.Response, node string) error {
	text, _ := io.ReadAll(io.LimitReader(res.Body, 4096)) // a partial message is enough
	msg := strings.TrimSpace(string(text))
	switch res.StatusCode {
	case http.StatusBadRequest:
		return badRequest("%s", msg)
	case http.StatusNotFound:
		return statusError(http.StatusNotFound, "NotFound", "%s", msg)
	}
	return apierrors.NewInternalError(fmt.Errorf("node %s returned %s: %s", node, res.Status, msg))
}

// maxRecordPayload is the largest HTTP/2 payload whose frame fits into one TLS record. One more byte would need a second
// record.
const maxRecordPayload = 16<<10 - 9

// stream copies a log to the client until either side closes, and flushes after every read. A failed write or flush means
// that the client is gone, so it just returns. A failed read aborts the response, after the bytes that came with it have
// been sent.
func stream(w http.ResponseWriter, from io.Reader) {
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "no-cache, private")
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)
	if control.Flush() != nil {
		return
	}
	buf := make([]byte, 16*maxRecordPayload) // large, because each read sends the agent a window update
	for {
		n, err := from.Read(buf)
		for part := range slices.Chunk(buf[:n], maxRecordPayload) {
			if _, err := w.Write(part); err != nil {
				return
			}
		}
		if n > 0 && control.Flush() != nil {
			return
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				panic(http.ErrAbortHandler) // the client must not mistake a truncated log for a complete one
			}
			return
		}
	}
}
