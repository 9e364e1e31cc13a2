package aggregator

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// result is the outcome of the last check of one APIService. It is zero before the first check.
type result struct {
	generation int64
	// wasAvailable says that the APIService was Available when the check began.
	wasAvailable bool
	err          error // why the API is unavailable, or nil
	remote       catalog.Remote
}

// condition returns the Available condition for the result, with Kubernetes' reasons.
func (r result) condition() apiregistrationv1.APIServiceCondition {
	c := apiregistrationv1.APIServiceCondition{Type: apiregistrationv1.Available, Status: apiregistrationv1.ConditionFalse,
		Message: fmt.Sprintf("%.1000v", r.err)}
	switch {
	case r.err == nil:
		c.Status = apiregistrationv1.ConditionTrue
		c.Reason = "Passed"
		c.Message = "all checks passed"
	case errors.Is(r.err, serviceclient.ErrNoService):
		c.Reason = "ServiceNotFound"
	case errors.Is(r.err, serviceclient.ErrNoPort):
		c.Reason = "ServicePortError"
	case errors.Is(r.err, serviceclient.ErrNoEndpoints):
		c.Reason = "MissingEndpoints"
	default:
		c.Reason = "FailedDiscoveryCheck"
		c.Message = "failing or missing response: " + c.Message
	}
	return c
}

// results holds the result of each monitor.
type results struct {
	mu      sync.Mutex
	byUID   map[types.UID]result
	outages map[types.UID]map[string]int // by reason
	changed chan struct{}
}

func newResults() *results {
	return &results{byUID: map[types.UID]result{}, outages: map[types.UID]map[string]int{}, changed: make(chan struct{})}
}

func (rs *results) get(uid types.UID) result {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.byUID[uid]
}

func (rs *results) set(uid types.UID, r result) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.countOutage(uid, r)
	rs.byUID[uid] = r
	close(rs.changed)
	rs.changed = make(chan struct{})
}

func (rs *results) drop(uid types.UID) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.byUID, uid)
	delete(rs.outages, uid)
}

func (rs *results) next() <-chan struct{} {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.changed
}

// await returns the first result that done accepts, or the current result when ctx ends.
func (rs *results) await(ctx context.Context, uid types.UID, done func(result) bool) result {
	for {
		changed := rs.next()
		r := rs.get(uid)
		if done(r) {
			return r
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return r
		}
	}
}
