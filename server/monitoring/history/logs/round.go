package logs

import (
	"context"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	// roundBytes bounds a round after the backlog. The nodes share it, but each may send minBytes, which fits any line.
	roundBytes = 2 << 20
	minBytes   = 64 << 10
	// retryDelay is the delay before reading again from a node that failed.
	retryDelay = 2 * time.Second
)

// due returns the pods that are to be read, by node.
func (s *stream) due() map[string][]*source {
	byNode := map[string][]*source{}
	for _, src := range s.sources {
		if src.isRead() {
			byNode[src.node] = append(byNode[src.node], src)
		}
	}
	return byNode
}

// readRound reads once from each node that is free, and gives the lines to the output.
func (s *stream) readRound(ctx context.Context) {
	due := s.due()
	s.mostNodes = max(s.mostNodes, len(due))
	for name, sources := range due {
		if n := s.calls.nodes[name]; n != nil && (n.busy || time.Now().Before(n.nextRead)) {
			continue
		}
		limit := podlogs.Limit{Lines: podlogs.MaxLines, Bytes: max(minBytes, roundBytes/len(due))}
		unread := slices.DeleteFunc(slices.Clone(sources), func(src *source) bool { return src.stage != backlog })
		if len(unread) > 0 {
			sources = unread
			limit = podlogs.Limit{Lines: s.tail, Bytes: podlogs.MaxBytes / s.mostNodes}
		}
		s.read(ctx, name, sources, limit)
	}
	s.await(ctx)
}

// read asks a node for the sources' lines in the background. If that fails, the stream goes on without them, and leaves the
// node alone for retryDelay.
func (s *stream) read(ctx context.Context, node string, sources []*source, limit podlogs.Limit) {
	request, asked := s.request(sources, limit)
	for _, src := range sources {
		if !s.follow {
			src.stage = finished // a node that fails is not asked again
		}
	}
	var answer podlogs.Answer
	s.call(ctx, node, func(ctx context.Context, a agent) (err error) {
		answer, err = a.read(ctx, request)
		return err
	}, func(err error) {
		if err != nil {
			s.calls.nodes[node].nextRead = time.Now().Add(retryDelay)
			s.noteSilence(node, err)
			return
		}
		for i, progress := range answer.Progress {
			s.advance(sources[i], asked[i], progress)
		}
		if answer.TimedOut {
			s.out.note("the search on %s stopped after %v, so matches may be missing: specify a pod or a time range", node, searchTimeout)
		}
		s.emit(node, asked, answer)
	})
}

// request returns the request for the sources' lines. It also returns copies of the sources, because they change during the
// request.
func (s *stream) request(sources []*source, limit podlogs.Limit) (request podlogs.Read, asked []source) {
	request = podlogs.Read{Container: s.container, Until: s.until, Limit: limit, NotBefore: s.namespace.Value.GetCreationTimestamp().Time}
	if s.search != "" {
		request.Search = &podlogs.Search{Text: s.search, Timeout: searchTimeout}
	}
	for _, src := range sources {
		request.Sources = append(request.Sources, src.Source)
		asked = append(asked, *src)
	}
	return request, asked
}

// advance finishes a pod only if the pod had ended before the request, so that its last lines are read.
func (s *stream) advance(src *source, asked source, progress podlogs.Progress) {
	src.After = progress.Cursors
	src.stage = following
	s.hasLogs = s.hasLogs || len(progress.Cursors) > 0
	ended := asked.pod != nil && podrules.HasEnded(asked.pod)
	removed := asked.isGone() && src.isGone() && !progress.Live
	if !s.follow || ended || removed {
		src.stage = finished
	}
	if progress.Error != "" {
		s.noteUnreadable(src.Name, progress.Error)
	}
}

func (s *stream) noteUnreadable(pod, reason string) {
	s.out.note("the log of %s cannot be read: %s", pod, reason)
}

func (s *stream) emit(node string, asked []source, answer podlogs.Answer) {
	for _, l := range answer.Lines {
		if src := &asked[l.Source]; s.mayRead(src.Name) {
			s.out.lines = append(s.out.lines, src.line(l))
		}
	}
	switch {
	case !answer.Cut:
	case asked[0].stage != backlog:
		s.out.note("skipping lines because the pods on %s are logging too fast: use kubectl logs to see all lines of a pod that still exists", node)
	case len(answer.Lines) < s.tail:
		s.out.note("skipping older lines because the logs of the pods on %s are too large: specify a pod to see more", node)
	default:
		s.noteTail()
	}
}

func (s *stream) noteTail() {
	if !s.hasTail {
		s.out.note("only the last %d lines are shown: increase --tail to see up to %d", s.tail, podlogs.MaxLines)
	}
}
