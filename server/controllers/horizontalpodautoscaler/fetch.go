package horizontalpodautoscaler

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	// maxFetches bounds the running requests for metrics, and the queued requests too.
	maxFetches = 128
	// fetchPoll is how often a plan checks whether a pending answer has arrived.
	fetchPoll = 500 * time.Millisecond
)

// errPending says that an answer has not arrived yet. The plan then changes nothing and runs again soon.
var errPending = errors.New("the metrics API has not answered yet")

// APIs are the other API servers of the cluster.
type APIs interface {
	Serves(schema.GroupVersion) bool
	// Get reads JSON from a path below a group version, within a bounded time.
	Get(ctx context.Context, gv schema.GroupVersion, path, query string) ([]byte, error)
}

// Fetcher reads metrics in the background, so that no plan waits for an API server.
type Fetcher struct {
	apis  APIs
	queue chan *fetch
}

// metricRequest names one list of metrics.
type metricRequest struct {
	gv          schema.GroupVersion
	path, query string
}

// fetch is one request. Its body and err may be read once done is closed.
type fetch struct {
	request metricRequest
	done    chan struct{}
	body    []byte
	err     error
}

// NewFetcher returns a Fetcher, which sends requests while it runs.
func NewFetcher(apis APIs) *Fetcher { return &Fetcher{apis, make(chan *fetch, maxFetches)} }

// Run sends the queued requests until ctx ends. A request that fails keeps its error for the autoscaler that queued it.
func (f *Fetcher) Run(ctx context.Context) {
	var g errgroup.Group
	g.SetLimit(maxFetches)
	for {
		select {
		case one := <-f.queue:
			g.Go(func() error {
				one.body, one.err = f.apis.Get(ctx, one.request.gv, one.request.path, one.request.query)
				close(one.done)
				return nil
			})
		case <-ctx.Done():
			_ = g.Wait() // each fetch has its own error
			return
		}
	}
}

// round holds the answers of the metrics APIs for one autoscaler. They all expire together, so a fast answer stays valid
// while the plan waits for a slow one.
type round struct {
	fetches map[metricRequest]*fetch
	// pending says that the current plan lacks an answer.
	pending bool
	// waited is when a plan last lacked an answer.
	waited time.Time
}

// begin starts a plan. It drops old answers, which include all answers from before the last resize.
func (r *round) begin(now time.Time) {
	r.pending = false
	if now.Sub(r.waited) >= minResizeInterval {
		r.fetches = map[metricRequest]*fetch{}
	}
}

// read decodes the answer to a request. It queues a new request, and returns errPending until the answer is there.
func (r *round) read(f *Fetcher, request metricRequest, into any) error {
	if one := r.fetches[request]; one != nil {
		select {
		case <-one.done:
			if one.err != nil {
				return one.err
			}
			return json.Unmarshal(one.body, into)
		default:
		}
	} else {
		one = &fetch{request: request, done: make(chan struct{})}
		select {
		case f.queue <- one:
			r.fetches[request] = one
		default: // the next plan queues it
		}
	}
	r.pending = true
	return errPending
}
