package logs

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// maxValue bounds one JSON value of an answer, and maxPodValue the value of a pod. Escapes make a line up to six times as long.
const (
	maxValue    = 128 << 10
	maxPodValue = 4 << 10
)

var (
	errNoNode  = errors.New("the cluster has no such node")
	errInvalid = errors.New("the agent sent an invalid response")
)

// agent makes requests to one node. It does not trust the responses to stay within their limits.
type agent struct {
	base      *url.URL
	transport http.RoundTripper
}

func (c *Config) agentOf(name string) (a agent, err error) {
	o, ok := c.Store.View().Get(fsm.Key{Resource: "nodes", Name: name})
	if !ok {
		return a, errNoNode
	}
	node := o.Value.(*corev1.Node)
	if fence.Lost(node) {
		return a, errors.New("the node is lost")
	}
	a.base, a.transport, err = c.Agent(node)
	return a, err
}

func (a agent) do(ctx context.Context, method string, to *url.URL, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, to.String(), body)
	if err != nil {
		return nil, err
	}
	return a.transport.RoundTrip(request) // follows no redirect
}

// post calls visit with each line of the answer, and returns their number. A line has at most maxLine bytes. The first
// error from visit stops it. On error, the number includes every line that visit has seen.
func (a agent) post(ctx context.Context, path string, request any, maxLine int, visit func(i int, value []byte) error) (n int, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return 0, err
	}
	response, err := a.do(ctx, http.MethodPost, a.base.JoinPath(path), bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, errors.New(response.Status)
	}
	in := bufio.NewScanner(response.Body)
	in.Buffer(nil, maxLine)
	for err == nil && in.Scan() {
		err = visit(n, in.Bytes())
		n++
	}
	// Prefer a read error. The scanner still returns the truncated last line, which is then the reason why visit failed.
	if readErr := in.Err(); readErr != nil {
		return n, readErr
	}
	return n, err
}

// find returns the pods that the agent reports and wanted accepts. On error, it also returns those that it has read so
// far.
func (a agent) find(ctx context.Context, find podlogs.Find, wanted func(podlogs.Pod) bool) (found []podlogs.Pod, err error) {
	_, err = a.post(ctx, podlogs.FindPath, find, maxPodValue, func(i int, value []byte) error {
		var pod podlogs.Pod
		if i >= podlogs.MaxFound || json.Unmarshal(value, &pod) != nil {
			return errInvalid
		}
		if wanted(pod) {
			found = append(found, pod)
		}
		return nil
	})
	return found, err
}

// read asks the agent for log lines. A malformed or incomplete answer is an error.
func (a agent) read(ctx context.Context, read podlogs.Read) (podlogs.Answer, error) {
	sources := len(read.Sources)
	room := read.Limit
	answer := podlogs.Answer{Progress: make([]podlogs.Progress, sources)}
	n, err := a.post(ctx, podlogs.ReadPath, read, maxValue, func(i int, value []byte) error {
		var line podlogs.Line
		switch {
		case i < sources:
			return json.Unmarshal(value, &answer.Progress[i])
		case i == sources:
			return json.Unmarshal(value, &answer.Summary)
		case json.Unmarshal(value, &line) != nil || line.Source < 0 || line.Source >= sources || !room.Take(line):
			return errInvalid
		}
		answer.Lines = append(answer.Lines, line)
		return nil
	})
	if err == nil && n <= sources {
		err = errInvalid
	}
	return answer, err
}
