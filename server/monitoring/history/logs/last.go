package logs

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/server/auth"
)

// The bounds of Last and LastOfApp: the number of lines, the length of each, and the bytes that are read from the node.
const (
	maxLastLines     = 200
	maxLastLineBytes = 2 << 10
	maxLastBytes     = 2 << 20
)

// ErrNoLog says that a container has not run, or that no node that answered has its log.
var ErrNoLog = errors.New("no log was found")

// Last returns the last n lines of a container's present or previous run, the oldest first. If the pod has been deleted, it
// returns the end of the log that its node has kept, whatever previous says.
//
// The caller must authorize the user. It must also clean the lines before it prints them, because they can contain control
// characters. Last returns at most 200 lines, and cuts each to 2 KiB.
func (h *Handler) Last(ctx context.Context, namespace, pod, container string, previous bool, n int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	key := fsm.Key{Resource: pods, Namespace: namespace, Name: pod}
	o, exists := h.cfg.Store.View().Get(key)
	if !exists {
		_, _, lines, err := h.lastOfDeleted(ctx, query{app: key, container: container}, n)
		return lines, err
	}
	node := o.Value.(*corev1.Pod).Spec.NodeName
	if node == "" {
		return nil, ErrNoLog
	}
	a, err := h.cfg.agentOf(node)
	if err != nil {
		return nil, fmt.Errorf("read the log from %s: %w", node, err)
	}
	lines, err := a.lastOfRun(ctx, key, container, previous, n)
	if err != nil {
		return nil, fmt.Errorf("read the log from %s: %w", node, err)
	}
	return lines, nil
}

// LastOfApp returns the last n lines of the app's newest deleted pod that has a log. They are those of the container that
// wrote last. The caller must authorize the user for the pod that LastOfApp returns. The lines are as for Last.
func (h *Handler) LastOfApp(ctx context.Context, app fsm.Key, n int) (pod, container string, lines []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return h.lastOfDeleted(ctx, query{app: app}, n)
}

func (h *Handler) lastOfDeleted(ctx context.Context, q query, n int) (pod, container string, lines []string, err error) {
	s := newStream(h.cfg, q, auth.User{}, func(string, fsm.Key) bool { return true })
	if s.NoHistory || s.namespace == nil {
		return "", "", nil, ErrNoLog
	}
	for _, src := range s.newestDeleted(ctx) {
		container, lines, err := s.lastOfKept(ctx, src, n)
		if err != nil {
			return "", "", nil, fmt.Errorf("read the log of %s from %s: %w", src.Name, src.node, err)
		}
		if len(lines) > 0 {
			return src.Name, container, lines, nil
		}
	}
	if err := ctx.Err(); err != nil {
		return "", "", nil, err
	}
	return "", "", nil, ErrNoLog
}

// newestDeleted returns the app's deleted pods, the newest first. It waits for slow nodes only while it has found no pod.
func (s *stream) newestDeleted(ctx context.Context) []*source {
	ctx, cancel := context.WithCancel(ctx)
	defer s.calls.group.Wait()
	defer cancel()
	s.findDeleted(ctx)
	for s.deleted == 0 && s.calls.open > 0 && ctx.Err() == nil {
		s.awaitOne(ctx)
	}
	deleted := slices.DeleteFunc(slices.Collect(maps.Values(s.sources)), func(src *source) bool { return src.pod != nil })
	slices.SortFunc(deleted, func(a, b *source) int { return cmp.Or(b.created.Compare(a.created), cmp.Compare(a.Name, b.Name)) })
	return deleted
}

// lastOfKept returns the end of a deleted pod's log. If the stream has no container, it takes the one that wrote last.
func (s *stream) lastOfKept(ctx context.Context, src *source, n int) (container string, lines []string, err error) {
	a, err := s.agentOf(src.node)
	if err != nil {
		return "", nil, err
	}
	// A long line consists of several records, so n records might be fewer than n lines.
	limit := podlogs.Limit{Lines: podlogs.MaxLines, Bytes: maxLastBytes}
	answer, err := a.read(ctx, podlogs.Read{Sources: []podlogs.Source{src.Source}, Container: s.container, Limit: limit,
		NotBefore: s.namespace.Value.GetCreationTimestamp().Time})
	if err != nil {
		return "", nil, err
	}
	if failure := answer.Progress[0].Error; failure != "" {
		return "", nil, errors.New(failure)
	}
	if len(answer.Lines) == 0 {
		return "", nil, nil
	}
	container = answer.Lines[len(answer.Lines)-1].Container
	last := lastLines{n: n}
	for _, line := range answer.Lines {
		if line.Container == container {
			last.add(line.Text, line.Partial)
		}
	}
	return container, last.lines, nil
}

// lastOfRun uses the route of kubectl logs, which tells a container's runs apart.
func (a agent) lastOfRun(ctx context.Context, pod fsm.Key, container string, previous bool, n int) ([]string, error) {
	to := a.base.JoinPath("logs", pod.Namespace, pod.Name, url.PathEscape(container))
	tail := min(max(n, 0), maxLastLines)
	to.RawQuery = url.Values{"previous": {strconv.FormatBool(previous)}, "tailLines": {strconv.Itoa(tail)}}.Encode()
	response, err := a.do(ctx, http.MethodGet, to, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusBadRequest, http.StatusNotFound:
		return nil, ErrNoLog
	default:
		return nil, errors.New(response.Status)
	}
	body := &io.LimitedReader{R: response.Body, N: maxLastBytes}
	in := bufio.NewReader(body)
	last := lastLines{n: n}
	for {
		text, partial, err := in.ReadLine()
		switch {
		case err == nil:
			last.add(string(text), partial)
		case !errors.Is(err, io.EOF):
			return nil, err
		case body.N == 0:
			return nil, fmt.Errorf("the last %d lines are larger than %d MiB", tail, maxLastBytes>>20)
		default:
			return last.lines, nil
		}
	}
}

// lastLines keeps the last n lines that it is given, and the start of each.
type lastLines struct {
	n     int
	lines []string
	// continued says that the next text belongs to the same line as the one before it.
	continued bool
}

func (l *lastLines) add(text string, partial bool) {
	if !l.continued {
		start := text[:min(len(text), maxLastLineBytes)]
		l.lines = append(l.lines, strings.ToValidUTF8(start, "\uFFFD"))
		keep := min(len(l.lines), max(l.n, 0), maxLastLines)
		l.lines = l.lines[len(l.lines)-keep:]
	}
	l.continued = partial
}
