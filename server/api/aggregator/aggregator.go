package aggregator

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"

	"k8s.io/apimachinery/pkg/runtime/schema"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/kube-aggregator/pkg/apis/apiregistration/v1/helper"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/relay"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// Aggregator knows the other API servers of a cluster.
type Aggregator struct {
	store *fsm.Store
	// reserved are the built-in group versions that no APIService can replace.
	reserved map[schema.GroupVersion]bool
	client   *client
	results  *results
	log      *slog.Logger
}

// New returns an Aggregator, which has no results until it runs.
func New(store *fsm.Store, builtin *kinds.Registry, pool *serviceclient.Pool, log *slog.Logger) *Aggregator {
	a := &Aggregator{store: store, reserved: map[schema.GroupVersion]bool{}, client: &client{view: store.View, pool: pool},
		results: newResults(), log: log}
	for _, k := range builtin.Served() {
		if !k.Computed {
			a.reserved[k.GVK.GroupVersion()] = true
		}
	}
	return a
}

func groupVersion(s *apiregistrationv1.APIService) schema.GroupVersion {
	return schema.GroupVersion{Group: s.Spec.Group, Version: s.Spec.Version}
}

// reportedAvailable reads the Available condition, which reflects the leader's check.
func reportedAvailable(s *apiregistrationv1.APIService) bool {
	return helper.IsAPIServiceConditionTrue(s, apiregistrationv1.Available)
}

func (a *Aggregator) isRemote(s *apiregistrationv1.APIService) bool {
	return s.Spec.Service != nil && !a.reserved[groupVersion(s)]
}

// remotes lists the APIServices that lead to other API servers.
func (a *Aggregator) remotes(v fsm.View) []*apiregistrationv1.APIService {
	var all []*apiregistrationv1.APIService
	for o := range v.List(kinds.APIServices, "") {
		if s := o.Value.(*apiregistrationv1.APIService); a.isRemote(s) {
			all = append(all, s)
		}
	}
	return all
}

// find returns the remote APIService of a group version, or nil.
func (a *Aggregator) find(gv schema.GroupVersion) *apiregistrationv1.APIService {
	if a.reserved[gv] {
		return nil
	}
	if o, ok := a.store.View().Get(fsm.Key{Resource: kinds.APIServices, Name: gv.Version + "." + gv.Group}); ok {
		if s := o.Value.(*apiregistrationv1.APIService); a.isRemote(s) && groupVersion(s) == gv {
			return s
		}
	}
	return nil
}

// usable returns the APIService of a group version, if this server or the leader has found it available.
func (a *Aggregator) usable(gv schema.GroupVersion) (*apiregistrationv1.APIService, error) {
	s := a.find(gv)
	if s == nil {
		return nil, fmt.Errorf("no APIService serves %s", gv)
	}
	if !reportedAvailable(s) && !a.results.get(s.UID).remote.Available {
		return nil, fmt.Errorf("the API server for %s is not available; run kubectl describe apiservice %s", gv, s.Name)
	}
	return s, nil
}

// Serves reports whether another API server is registered for a group version.
func (a *Aggregator) Serves(gv schema.GroupVersion) bool { return a.find(gv) != nil }

// Target returns the URL and transport of a group version's API server.
func (a *Aggregator) Target(gv schema.GroupVersion) (relay.Target, error) {
	s, err := a.usable(gv)
	if err != nil {
		return relay.Target{}, err
	}
	return a.client.target(s)
}

// Get reads JSON from a path below a group version, with an administrator's rights.
func (a *Aggregator) Get(ctx context.Context, gv schema.GroupVersion, path, query string) ([]byte, error) {
	s, err := a.usable(gv)
	if err != nil {
		return nil, err
	}
	body, _, err := a.client.do(ctx, http.MethodGet, s, url.URL{Path: "/apis/" + gv.String() + "/" + path, RawQuery: query}, "")
	return body, err
}

// APIs returns what the other API servers have published. If one has just become Available, it waits for this server's
// check, or until ctx ends.
func (a *Aggregator) APIs(ctx context.Context, v fsm.View) []*catalog.API {
	var all []*catalog.API
	for _, s := range a.remotes(v) {
		upToDate := func(r result) bool { return r.remote.Available || r.wasAvailable || !reportedAvailable(s) }
		r := a.results.await(ctx, s.UID, upToDate)
		all = append(all, &catalog.API{GroupVersion: groupVersion(s), Remote: &r.remote,
			GroupPriority: s.Spec.GroupPriorityMinimum, VersionPriority: s.Spec.VersionPriority})
	}
	return all
}

// Condition returns the Available condition without its time. It reports false until the current spec is checked.
func (a *Aggregator) Condition(s *apiregistrationv1.APIService) (apiregistrationv1.APIServiceCondition, bool) {
	if !a.isRemote(s) {
		return apiregistrationv1.APIServiceCondition{Type: apiregistrationv1.Available, Status: apiregistrationv1.ConditionTrue,
			Reason: "Local", Message: "Local APIServices are always available"}, true
	}
	r := a.results.get(s.UID)
	return r.condition(), r.generation == s.Generation
}

// Changed returns a channel that is closed when the next check has a result.
func (a *Aggregator) Changed() <-chan struct{} { return a.results.next() }
