package logs

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// maxNodes bounds the nodes that are asked for deleted pods.
const maxNodes = 100

// deletedPod is a pod that a node has found.
type deletedPod struct {
	key     sourceKey
	created time.Time
	deleted time.Time
}

// findDeleted asks the nodes for the app's deleted pods. It waits for at most roundTimeout, and the answers of late nodes
// come in later rounds.
func (s *stream) findDeleted(ctx context.Context) {
	v := s.Store.View()
	find := s.find(v)
	for _, name := range s.nodesToAsk(v) {
		var pods []podlogs.Pod
		s.call(ctx, name, func(ctx context.Context, a agent) (err error) {
			pods, err = a.find(ctx, find, func(p podlogs.Pod) bool { return s.selects(v, p) && s.inNamespace(p) })
			return err
		}, func(err error) {
			if err != nil {
				s.noteSilence(name, err)
			}
			// A failure is only a note to the client, and the pods that arrived before it are still used.
			s.collect(name, pods)
		})
	}
	s.await(ctx)
}

// nodesToAsk prefers the nodes of the app's living pods.
func (s *stream) nodesToAsk(v fsm.View) []string {
	if s.node != "" {
		return []string{s.node}
	}
	names := sets.KeySet(s.due())
	for o := range v.List("nodes", "") {
		if len(names) >= maxNodes && !names.Has(o.Name) {
			s.out.note("only %d nodes were searched for deleted pods: to search a different node, specify its name", maxNodes)
			break
		}
		names.Insert(o.Name)
	}
	return sets.List(names)
}

// inNamespace rules out the pods of an earlier namespace with the same name. Timestamps in the API have whole seconds, so they
// cannot decide about a pod that was created and deleted in the namespace's first second. Its revision decides instead.
func (s *stream) inNamespace(p podlogs.Pod) bool {
	began := s.namespace.Value.GetCreationTimestamp().Truncate(time.Second)
	if p.Created.Before(began) {
		return false
	}
	outlivedFirstSecond := !cmp.Or(p.Deleted, p.Created).Before(began.Add(time.Second))
	return outlivedFirstSecond || p.Revision > s.namespace.Revision
}

// collect adds a node's pods to found, which keeps the pods that were deleted last.
func (s *stream) collect(node string, found []podlogs.Pod) {
	v := s.Store.View()
	for _, p := range found {
		o, named := v.Get(fsm.Key{Resource: pods, Namespace: p.Namespace, Name: p.Name})
		living := named && podlogs.Of(o.Value.(*corev1.Pod)).ID == p.ID
		if !living && s.mayRead(p.Name) {
			s.found = append(s.found, deletedPod{sourceKey{node, p.ID}, p.Created, cmp.Or(p.Deleted, time.Now())})
		}
	}
	if room := s.maxPods() - s.deleted; len(s.found) > room {
		slices.SortFunc(s.found, func(a, b deletedPod) int { return b.deleted.Compare(a.deleted) })
		s.found = slices.Clone(s.found[:room])
		s.out.note("only the last %d deleted pods are read: specify a pod to see an earlier one", s.maxPods())
	}
}

// takeFound makes sources of the pods that collect has kept.
func (s *stream) takeFound() {
	for _, p := range s.found {
		if s.sources[p.key] == nil {
			src := s.add(p.key, backlog)
			src.created = p.created
			src.gone = time.Now()
			s.deleted++
		}
	}
	s.found = nil
}
