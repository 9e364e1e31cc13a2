package sites

import (
	"net/http"
	"strconv"
	"sync"
)

// progress is the revision of the table that the proxy serves.
type progress struct {
	mu       sync.Mutex
	revision uint64
	changed  chan struct{} // nil while no request waits
}

func (p *progress) set(revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.revision = revision
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

func (p *progress) get() (uint64, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.revision, p.changed
}

// AwaitRevision serves feed.AgentPath. It responds once the node serves at least the requested revision.
func (s *Sites) AwaitRevision(w http.ResponseWriter, r *http.Request) {
	minRevision, err := strconv.ParseUint(r.URL.Query().Get("revision"), 10, 64)
	if err != nil {
		http.Error(w, "the \"revision\" parameter must be a number", http.StatusBadRequest)
		return
	}
	for {
		revision, changed := s.progress.get()
		if revision >= minRevision {
			return
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			http.Error(w, "the node does not serve this revision yet", http.StatusServiceUnavailable)
			return
		}
	}
}
