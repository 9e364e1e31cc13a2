package logs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/jsonstream"
)

// The pause between two rounds grows with the nodes, so that a stream makes about ten requests a second.
const (
	minRoundDelay     = 250 * time.Millisecond
	roundDelayPerNode = 100 * time.Millisecond
	maxRoundDelay     = 2 * time.Second
)

// stream is the state of one request.
type stream struct {
	Config
	query
	user      auth.User
	may       rights.May
	namespace *fsm.Object // nil if it does not exist
	began     time.Time

	revision uint64 // of the last change that sources reflects
	sources  map[sourceKey]*source
	found    []deletedPod
	// deleted counts the deleted pods that were taken. hasPods and hasLogs say that any pod, and any log, was found.
	deleted          int
	hasPods, hasLogs bool

	// mostNodes is the largest round so far. It gives a late node its share of the backlog.
	mostNodes int
	calls     calls
	out       output
}

func newStream(cfg Config, q query, user auth.User, may rights.May) *stream {
	s := &stream{Config: cfg, query: q, user: user, may: may, began: time.Now(),
		sources: map[sourceKey]*source{}, calls: calls{nodes: map[string]*node{}, results: make(chan func())}}
	v := cfg.Store.View()
	s.namespace, _ = v.Get(fsm.Key{Resource: "namespaces", Name: q.app.Namespace})
	s.listPods(v)
	return s
}

// mayRead reports whether the user may read a pod's log. Without a name it asks for all pods of the namespace.
func (s *stream) mayRead(pod string) bool {
	all := fsm.Key{Resource: "pods/log", Namespace: s.app.Namespace}
	return s.may("get", all) || s.may("get", fsm.Key{Resource: all.Resource, Namespace: all.Namespace, Name: pod})
}

// permitted reports whether the user may read at least one pod. Serve checks that first, so that a user without any
// permission cannot make the server contact the nodes.
func (s *stream) permitted() bool {
	if s.app.Resource == pods {
		return s.mayRead(s.app.Name)
	}
	if s.revealsLabels() {
		return false
	}
	return s.mayRead("") || len(s.sources) > 0
}

// revealsLabels reports whether a selector would tell the user about labels that the user may not see.
func (s *stream) revealsLabels() bool { return s.selector != nil && !s.may.List(pods, s.app.Namespace) }

func (s *stream) forbidden() error {
	if s.revealsLabels() {
		return fmt.Errorf("user %q may not list the pods in %s, which a selector requires: specify a pod or a workload instead",
			s.user.Name, s.app.Namespace)
	}
	return fmt.Errorf("user %q may not get pods/log of %s: ask an administrator for this permission", s.user.Name, s.subject())
}

// run sends the lines that the query asks for. The first error ends the stream, and the client gets it in the last message.
// connected is canceled when the client leaves, and seated when the stream is evicted.
func (s *stream) run(connected, seated context.Context, send jsonstream.Send, backlogSent func()) {
	ctx, cancel := context.WithCancel(seated)
	defer s.calls.group.Wait()
	defer cancel()
	stop := context.AfterFunc(connected, cancel)
	defer stop()
	s.out.send = send
	var err error
	switch {
	case s.all:
		err = s.sendAll(ctx)
	case s.search != "":
		err = s.sendMatches(ctx)
	default:
		err = s.sendTail(ctx, backlogSent)
	}
	switch {
	case err == nil:
		err = s.nothingFound()
	case fairness.Evicted(seated):
		err = fairness.ErrEvicted
	case seated.Err() != nil: // the client has left, or the server is stopping
		return
	}
	// A failed write is ignored, because the client has left or the server is stopping.
	s.out.end(connected, err, s.coversAll() && s.out.hasNotes)
}

// sendTail sends the backlog, and then further lines for as long as more can come.
func (s *stream) sendTail(ctx context.Context, backlogSent func()) error {
	err := s.sendBacklog(ctx)
	backlogSent()
	for err == nil && (s.follow || s.calls.open > 0 || len(s.due()) > 0) {
		err = s.sendMore(ctx)
	}
	return err
}

// findPods chooses the living pods to read, and asks the nodes for the deleted ones.
func (s *stream) findPods(ctx context.Context) {
	if s.app.Resource != pods && !s.mayRead("") {
		s.out.note("showing only the pods whose logs you are allowed to read")
	}
	s.admit(backlog)
	if !s.NoHistory && s.selector == nil { // the nodes do not keep the labels of deleted pods
		s.findDeleted(ctx)
	}
}

func (s *stream) sendBacklog(ctx context.Context) error {
	s.findPods(ctx)
	// A node that fails, here or in findPods, only causes a note to the client.
	s.readRound(ctx)
	if s.out.keepLast(s.tail) {
		s.noteTail()
	}
	// A stream that follows may find logs later, so the error is only a note to the client.
	if err := s.nothingFound(); err != nil && s.follow && s.calls.open == 0 {
		s.out.note("%v", err)
	}
	return s.out.flush(ctx)
}

// sendMore sends the new lines, and the backlog of late nodes.
func (s *stream) sendMore(ctx context.Context) error {
	delay := max(minRoundDelay, time.Duration(len(s.due()))*roundDelayPerNode)
	untilHeartbeat := heartbeat - time.Since(s.out.sent)
	// If ctx ends during the sleep, the flush below returns its error.
	sleep.For(ctx, min(delay, maxRoundDelay, untilHeartbeat))
	if s.follow {
		if err := s.refresh(ctx); err != nil {
			return err
		}
	}
	// A node that fails or is slow only causes a note to the client.
	s.readRound(ctx)
	return s.out.flush(ctx)
}

// refreshRights picks up changes to the user's permissions.
func (s *stream) refreshRights(ctx context.Context) error {
	if admin.AccountDeleted(s.Store.View(), s.user) {
		return errors.New("your service account was deleted")
	}
	s.may = rights.Of(ctx, s.Authz, s.user)
	return nil
}

// refresh picks up changes to the user's permissions and to the pods.
func (s *stream) refresh(ctx context.Context) error {
	if err := s.refreshRights(ctx); err != nil {
		return err
	}
	s.watchPods()
	if now, ok := s.Store.View().Get(s.namespace.Key); !ok || now.Value.GetUID() != s.namespace.Value.GetUID() {
		return errors.New("the namespace was deleted")
	}
	s.admit(following) // before a pod that has come and gone is dropped
	for key, src := range s.sources {
		if src.isOver() || !s.mayRead(key.Name) {
			delete(s.sources, key)
		}
	}
	if !s.permitted() {
		return s.forbidden()
	}
	return nil
}

func (s *stream) nothingFound() error {
	switch id := s.subject(); {
	case !s.hasPods && s.selector != nil:
		return fmt.Errorf("found no logs for %s; check the selector and the namespace. A selector finds only the pods that "+
			"exist and are scheduled", id)
	case !s.hasPods && s.NoHistory:
		return fmt.Errorf("found no logs for %s; check the name and the namespace. A pod has no logs until it is scheduled, "+
			"and the logs of deleted pods are not kept with --history=false", id)
	case !s.hasPods:
		return fmt.Errorf("found no logs for %s; check the name and the namespace. A pod has no logs until it is scheduled, "+
			"and a deleted pod is found only if it wrote something, and for at most 24 hours", id)
	case !s.hasLogs && s.container != "":
		return fmt.Errorf("found no output from a container named %q in %s", s.container, id)
	}
	return nil
}
