package collector

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

const maxAnswerBytes = 8 << 20

// question is a GET request that several subscribers may share.
type question struct {
	// target is the path and the query.
	target string
	// maxAge is how long ago a finished request may have begun if its answer, or its failure, is to be used again.
	maxAge time.Duration
	// isUrgent limits the wait to promptTimeout. That counts from the beginning of the request, so a node that hangs does not delay
	// each round again.
	isUrgent bool
}

type requestKey struct {
	node   string
	uid    types.UID
	target string
}

// request is a running or recent request. Its answer and err may be read once done is closed.
type request struct {
	began  time.Time
	done   chan struct{}
	answer any
	err    error
}

func (r *request) isUsable(maxAge time.Duration) bool {
	select {
	case <-r.done:
		return time.Since(r.began) < maxAge
	default:
		return true
	}
}

// share returns the answer of a running or recent request, and calls fetch only if there is none. The caller must not modify it.
func share[T any](ctx context.Context, c *Collector, node *corev1.Node, q question, fetch func(context.Context) (T, error)) (answer T, err error) {
	if ctx.Err() != nil {
		return answer, ctx.Err()
	}
	r := c.join(requestKey{node.Name, node.UID, q.target}, q.maxAge, func(ctx context.Context) (any, error) { return fetch(ctx) })
	if q.isUrgent {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, r.began.Add(promptTimeout))
		defer cancel()
	}
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	select {
	case <-r.done:
		return r.answer.(T), r.err
	default:
		return answer, fmt.Errorf("node %s: %w", node.Name, ctx.Err())
	}
}

func (c *Collector) join(key requestKey, maxAge time.Duration, fetch func(context.Context) (any, error)) *request {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.requests[key]; r != nil && r.isUsable(maxAge) {
		return r
	}
	r := &request{began: time.Now(), done: make(chan struct{})}
	c.requests[key] = r
	go func() {
		ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
		defer cancel()
		r.answer, r.err = fetch(ctx)
		close(r.done)
		if remaining := time.Until(r.began.Add(maxAge)); remaining > 0 {
			time.AfterFunc(remaining, func() { c.forget(key, r) })
		} else {
			c.forget(key, r)
		}
	}()
	return r
}

func (c *Collector) forget(key requestKey, r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests[key] == r {
		delete(c.requests, key)
	}
}

// call is one request to an agent.
type call struct {
	target string
	// content, unless nil, is sent with POST.
	content any
	// isOccasional closes the connection afterwards. An idle one costs buffers and goroutines, and a rare handshake is cheaper.
	isOccasional bool
}

func send[T any](ctx context.Context, agents Agents, node *corev1.Node, c call) (answer T, err error) {
	if err := c.do(ctx, agents, node, &answer); err != nil {
		var none T
		return none, fmt.Errorf("node %s: %w", node.Name, err)
	}
	return answer, nil
}

func (c call) do(ctx context.Context, agents Agents, node *corev1.Node, answer any) error {
	base, transport, err := agents.Agent(node)
	if err != nil {
		return err
	}
	method := http.MethodGet
	var body []byte
	if c.content != nil {
		method = http.MethodPost
		if body, err = json.Marshal(c.content); err != nil {
			return err
		}
	}
	r, err := http.NewRequestWithContext(ctx, method, base.String()+c.target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Close = c.isOccasional
	response, err := transport.RoundTrip(r) // no client: redirects are not followed
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the agent responded with %s", response.Status)
	}
	return json.NewDecoder(io.LimitReader(response.Body, maxAnswerBytes)).Decode(answer)
}
