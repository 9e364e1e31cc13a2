package aggregator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"github.com/holt-project/holt/fsm"
)

const (
	purgeWorkers = 4
	// purgeRetention is how long the result for a namespace is kept after the last call of Purge for it.
	purgeRetention = time.Minute
)

var errPurging = errors.New("aggregated API servers are still deleting their objects")

// Purger deletes the objects that other API servers have in terminating namespaces. It skips servers that are not
// available: their pods may have gone with the namespace, which would then never finish terminating.
type Purger struct {
	servers *Aggregator
	queue   chan *purge

	mu     sync.Mutex
	purges map[types.UID]*purge // guarded by mu, with their contents
}

type purge struct {
	namespace     string
	lastRequested time.Time
	queued        bool
	err           error
}

// NewPurger returns a Purger. It deletes nothing until Run is called.
func NewPurger(a *Aggregator) *Purger {
	return &Purger{servers: a, queue: make(chan *purge, 256), purges: map[types.UID]*purge{}}
}

// Purge returns nil if the namespace is empty, or if no remote API is reported as available. Otherwise it queues another
// attempt, and returns the error of the last one, or errPurging until the first one has finished.
func (p *Purger) Purge(v fsm.View, ns *corev1.Namespace) error {
	if !slices.ContainsFunc(p.servers.remotes(v), reportedAvailable) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.purges[ns.UID]
	if state == nil {
		for uid, old := range p.purges {
			if time.Since(old.lastRequested) > purgeRetention {
				delete(p.purges, uid)
			}
		}
		state = &purge{namespace: ns.Name, err: errPurging}
		p.purges[ns.UID] = state
	}
	state.lastRequested = time.Now()
	if state.err != nil && !state.queued {
		// If the queue is full, the next call tries again.
		select {
		case p.queue <- state:
			state.queued = true
		default:
		}
	}
	return state.err
}

// Run works until ctx ends. Each attempt's error is stored for the next call of Purge, which returns it and queues another
// attempt.
func (p *Purger) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for range purgeWorkers {
		wg.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case state := <-p.queue:
					err := p.emptyNamespace(ctx, state.namespace)
					p.mu.Lock()
					state.queued = false
					state.err = err
					p.mu.Unlock()
				}
			}
		})
	}
}

// terminating reports whether the namespace is being deleted. It is checked before each deletion,
// because the name may belong to a new namespace by now.
func (p *Purger) terminating(namespace string) bool {
	o, ok := p.servers.store.View().Get(fsm.Key{Resource: "namespaces", Name: namespace})
	return ok && o.Value.GetDeletionTimestamp() != nil
}

// emptyNamespace deletes a page of each resource, and returns nil if nothing was left. A resource that fails does not hold
// up the others, and all errors are returned together.
func (p *Purger) emptyNamespace(ctx context.Context, namespace string) error {
	var errs []error
	for _, s := range p.servers.remotes(p.servers.store.View()) {
		if !reportedAvailable(s) {
			continue
		}
		remote := p.servers.results.get(s.UID).remote
		if !remote.Available {
			errs = append(errs, fmt.Errorf("APIService %s has not listed its resources yet", s.Name))
			continue
		}
		for _, r := range remote.Resources {
			isSubresource := strings.Contains(r.Name, "/")
			deletable := slices.Contains(r.Verbs, "list") && slices.Contains(r.Verbs, "delete")
			if r.Namespaced && !isSubresource && deletable {
				errs = append(errs, p.deletePage(ctx, s, namespace, r.Name))
			}
		}
	}
	return errors.Join(errs...)
}

// deletePage deletes one page of a resource. It returns nil only if that page was empty. Otherwise it returns an error even
// if every deletion succeeded, so that the next attempt checks again.
func (p *Purger) deletePage(ctx context.Context, s *apiregistrationv1.APIService, namespace, resource string) error {
	path := "/apis/" + groupVersion(s).String() + "/namespaces/" + namespace + "/" + resource
	body, _, err := p.servers.client.do(ctx, http.MethodGet, s, url.URL{Path: path, RawQuery: "limit=200"}, "")
	if err != nil {
		return fmt.Errorf("APIService %s: %w", s.Name, err)
	}
	var list metav1.PartialObjectMetadataList
	if err := json.Unmarshal(body, &list); err != nil {
		return fmt.Errorf("APIService %s: decode the list of %s: %w", s.Name, resource, err)
	}

	for _, item := range list.Items {
		if item.DeletionTimestamp != nil || !p.terminating(namespace) {
			continue
		}
		if _, _, err := p.servers.client.do(ctx, http.MethodDelete, s, url.URL{Path: path + "/" + item.Name}, ""); err != nil {
			return fmt.Errorf("APIService %s: %w", s.Name, err)
		}
	}
	if len(list.Items) > 0 {
		return fmt.Errorf("some %s.%s objects still exist, such as %q", resource, s.Spec.Group, list.Items[0].Name)
	}
	return nil
}
