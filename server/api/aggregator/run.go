package aggregator

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

const endpointSlices = "endpointslices.discovery.k8s.io"

// running is Run's handle of a monitor.
type running struct {
	inputs  string
	updates chan *apiregistrationv1.APIService // holds at most the newest update
	stop    func()
}

// Run keeps one monitor for each remote APIService until ctx ends.
func (a *Aggregator) Run(ctx context.Context) {
	monitors := map[types.UID]*running{}
	for {
		v := a.store.View()
		monitors = a.reconcile(ctx, v, monitors)
		watched := []string{kinds.APIServices}
		if len(monitors) > 0 {
			watched = append(watched, "services", endpointSlices)
		}
		if a.store.WaitChange(ctx, v.Revision(), watched...) != nil || ctx.Err() != nil {
			break
		}
	}
	for _, m := range monitors {
		m.stop()
	}
}

// reconcile starts, wakes and stops monitors, and returns the monitors that run.
func (a *Aggregator) reconcile(ctx context.Context, v fsm.View, old map[types.UID]*running) map[types.UID]*running {
	next := map[types.UID]*running{}
	for _, s := range a.remotes(v) {
		m := old[s.UID]
		inputs := checkInputs(v, s)
		if m == nil {
			m = a.start(ctx, s)
		} else if m.inputs != inputs {
			// Drop an update that the monitor has not read, so that the send cannot block.
			select {
			case <-m.updates:
			default:
			}
			m.updates <- s
		}
		m.inputs = inputs
		next[s.UID] = m
	}
	for uid, m := range old {
		if next[uid] == nil {
			m.stop()
		}
	}
	return next
}

func (a *Aggregator) start(ctx context.Context, s *apiregistrationv1.APIService) *running {
	ctx, cancel := context.WithCancel(ctx)
	updates := make(chan *apiregistrationv1.APIService, 1)
	m := &monitor{service: s, client: a.client, results: a.results, etags: map[string]string{}, log: a.log}
	var wg sync.WaitGroup
	wg.Go(func() { m.run(ctx, updates) })
	return &running{updates: updates, stop: func() {
		cancel()
		wg.Wait()
		a.results.drop(s.UID)
	}}
}

// checkInputs changes whenever an APIService needs a new check. It leaves out the condition's message, because a check
// may change that message.
func checkInputs(v fsm.View, s *apiregistrationv1.APIService) string {
	ref := s.Spec.Service
	inputs := []any{s.Generation, reportedAvailable(s)}
	if o, ok := v.Get(fsm.Key{Resource: "services", Namespace: ref.Namespace, Name: ref.Name}); ok {
		inputs = append(inputs, o.Revision)
	}
	for o := range v.ByIndex(endpointSlices, kinds.ByService, ref.Namespace+"/"+ref.Name) {
		inputs = append(inputs, o.Revision)
	}
	return fmt.Sprint(inputs...)
}
