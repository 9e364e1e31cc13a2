package streams

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/lru"

	"github.com/holt-project/holt/agent/shim/protocol"
)

const (
	// maxLogReads bounds the containers whose last read is remembered.
	maxLogReads = 256
	// exitTimeout is how long the agent may take to notice the exit of a container that rejected an attach.
	exitTimeout = 10 * time.Second
)

// logReads remembers how far the logs of containers with stdinOnce were read. kubectl run prints the log and then
// attaches. The attach continues at these offsets, so no output between the two requests is lost or shown twice.
type logReads struct {
	dir     string
	pods    func() []*corev1.Pod
	source  Source
	offsets *lru.Cache // of protocol.Offsets, by the log's path
}

func newLogReads(cfg Config, source Source) *logReads {
	return &logReads{dir: cfg.LogDir, pods: cfg.Pods, source: source, offsets: lru.New(maxLogReads)}
}

// remember remembers that the request has read its container's log up to the offsets.
func (l *logReads) remember(r *http.Request, path string, offsets protocol.Offsets) {
	hasStdinOnce := func(c corev1.Container) bool { return c.StdinOnce && c.Name == r.PathValue("container") }
	for _, pod := range l.pods() {
		if pod.Namespace == r.PathValue("namespace") && pod.Name == r.PathValue("pod") && slices.ContainsFunc(pod.Spec.Containers, hasStdinOnce) {
			l.offsets.Add(path, offsets)
		}
	}
}

// take returns and forgets the last read of a container's log. It returns nil if there is none. A failed lookup of the log
// also gives nil.
func (l *logReads) take(namespace, pod, container string) *logRead {
	path, done, err := l.source.ContainerLog(namespace, pod, container, false)
	if err != nil {
		return nil
	}
	offsets, found := l.offsets.Get(path)
	if !found {
		return nil
	}
	l.offsets.Remove(path)
	return &logRead{dir: l.dir, path: path, done: done, offsets: offsets.(protocol.Offsets)}
}

// logRead is a log that a client has read up to the offsets.
type logRead struct {
	dir, path string
	done      <-chan struct{}
	offsets   protocol.Offsets
}

// finish prints the rest of the log, for an attach that came after the container's exit. If the container has not
// exited, it returns the attach's error.
func (r *logRead) finish(ctx context.Context, to io.Writer, attachErr error) error {
	select {
	case <-r.done:
	case <-ctx.Done():
		return attachErr
	case <-time.After(exitTimeout):
		return attachErr
	}
	files, err := openLog(r.dir, r.path)
	if err != nil {
		return err
	}
	defer files.close()
	out := &printer{to: bufio.NewWriter(to), flush: func() error { return nil }, o: wholeLog, from: r.offsets}
	err = files.printAll(ctx, out)
	return errors.Join(err, out.end()) // flush what was printed, even after an error
}
