package logs

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	// These are the values of query.maxPods. A search or a download reads each pod only once, so it can afford more.
	maxPodsOfTail = 50
	maxPodsOfAll  = 500
	// deletedPodTimeout is how long a stream tries to get the last lines of a deleted pod.
	deletedPodTimeout = time.Minute
)

type stage int

const (
	waiting   stage = iota // maxPods leaves the pod out
	backlog                // its first read is due, to which tail applies
	following              // each round reads it
	finished               // it is read to its end
)

type sourceKey struct {
	node string
	podlogs.ID
}

// source is one pod of a stream.
type source struct {
	podlogs.Source
	node  string
	pod   *corev1.Pod // nil if the pod was deleted before the stream began
	gone  time.Time   // when the stream learned of the deletion
	stage stage

	created time.Time
}

func (src *source) isGone() bool { return !src.gone.IsZero() }

func (src *source) isRead() bool { return src.stage == backlog || src.stage == following }

// line converts a node's line of this pod for the client.
func (src *source) line(l podlogs.Line) holtapi.LogLine {
	return holtapi.LogLine{Time: l.Time, Pod: src.Name, Container: l.Container, Text: l.Text, Deleted: src.isGone(), Partial: l.Partial}
}

func (src *source) isOver() bool {
	return src.isGone() && (!src.isRead() || time.Since(src.gone) > deletedPodTimeout)
}

// listPods updates the sources to match the view. It marks all as gone, and observe then unmarks the ones that still exist.
func (s *stream) listPods(v fsm.View) {
	for _, src := range s.sources {
		src.gone = cmp.Or(src.gone, time.Now())
	}
	for o := range v.List(pods, s.app.Namespace) {
		s.observe(v, o, false)
	}
	s.revision = v.Revision()
}

// watchPods applies the events since the last round. Unlike a list, they include a pod that has come and gone meanwhile.
func (s *stream) watchPods() {
	var events []fsm.Event
	watch, err := s.Store.Watch(pods, s.app.Namespace, s.revision)
	if err == nil {
		events, err = watch.Poll()
	}
	v := s.Store.View()
	if err != nil { // the events are compacted
		s.listPods(v)
		return
	}
	for _, e := range events {
		s.observe(v, e.Object, e.Type == fsm.Deleted)
	}
	s.revision = watch.Revision()
}

func (s *stream) observe(v fsm.View, o *fsm.Object, deleted bool) {
	pod := o.Value.(*corev1.Pod)
	described := podlogs.Of(pod)
	key := sourceKey{pod.Spec.NodeName, described.ID}
	src := s.sources[key]
	if src == nil {
		onOtherNode := s.node != "" && s.node != key.node
		if key.node == "" || s.rulesOut(v, o) || onOtherNode || !s.selects(v, described) || !s.mayRead(pod.Name) {
			return
		}
		src = s.add(key, waiting)
	}
	if src.stage == finished && !podrules.HasEnded(pod) { // a static pod returns with its UID
		src.stage = waiting
	}
	src.pod = pod
	src.created = described.Created
	src.gone = time.Time{}
	if deleted {
		src.gone = time.Now()
	}
}

func (s *stream) add(key sourceKey, stage stage) *source {
	s.sources[key] = &source{Source: podlogs.Source{ID: key.ID, Since: s.since}, node: key.node, stage: stage}
	s.hasPods = true
	return s.sources[key]
}

// admit moves the newest waiting pods to the stage, as far as maxPods allows.
func (s *stream) admit(to stage) {
	var queue []*source
	room := s.maxPods()
	for _, src := range s.sources {
		if src.stage == waiting {
			queue = append(queue, src)
		} else if src.isRead() && src.pod != nil {
			room--
		}
	}
	room = max(room, 0)
	if len(queue) > room {
		s.out.note("only %d pods are read at a time, the newest first: specify a pod or a node to see the others", s.maxPods())
	}
	if room == 0 {
		return
	}
	slices.SortFunc(queue, func(a, b *source) int {
		return cmp.Or(b.pod.CreationTimestamp.Compare(a.pod.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for i, src := range queue {
		if i < room {
			src.stage = to
		} else if to == backlog && src.Since.Before(s.began) { // its turn comes too late for a backlog
			src.Since = s.began
		}
	}
}
