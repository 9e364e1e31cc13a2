package api

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/podpeer"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/storage"
)

// podPeers serves the narrow view of all pods that have an address of their own. It takes no selector, because a
// selector would reveal the hidden fields.
func (s *Server) podPeers(w *responseWriter, r *request) {
	r.kind = s.cfg.Kinds.ByResource(corev1.SchemeGroupVersion.WithResource("pods"))
	switch {
	case r.http.Method != http.MethodGet || !r.info.collectionVerb() || r.info.Name != "" || r.info.Namespace != "":
		s.out.fail(w, r.http, errMethod(podpeer.Resource.GroupResource(), r.info.Verb))
	case r.info.Verb == "watch":
		s.streaming(w, r, func() { s.watches.watchPeers(w, r) })
	default:
		s.within(s.bounds.reads, w, r.http, r.user, r.info, func() { s.watches.listPeers(w, r) })
	}
}

func peerOf(o *fsm.Object) *podpeer.Peer { return podpeer.Of(o.Value.(*corev1.Pod)) }

func (ws *watches) listPeers(w http.ResponseWriter, r *request) {
	ctx, cancel := context.WithTimeout(r.http.Context(), time.Duration(ws.timeout))
	defer cancel()
	page, err := ws.store.List(ctx, r.scope(), storage.ListOptions{})
	if err != nil {
		ws.out.fail(w, r.http, err)
		return
	}
	var peers []*podpeer.Peer
	for _, o := range page.Objects {
		if p := peerOf(o); len(p.Addrs) > 0 {
			peers = append(peers, p)
		}
	}
	data, err := json.Marshal(map[string]any{"metadata": listMeta(page), "items": peers})
	if err != nil {
		ws.out.fail(w, r.http, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	write(w, r.http, http.StatusOK, [][]byte{data})
}

func (ws *watches) watchPeers(w http.ResponseWriter, r *request) {
	ctx, cancel := context.WithTimeout(r.http.Context(), watchTimeout(nil))
	defer cancel()
	watcher, err := ws.start(ctx, r, storage.ListOptions{ResourceVersion: r.query.Get("resourceVersion"), AllowWatchBookmarks: true})
	if err != nil {
		ws.out.fail(w, r.http, err)
		return
	}
	frames := &frameWriter{out: ws.out, r: r, a: accepted{format: formatJSON}}
	frames.respond(w)
	defer frames.close()
	if err := streamPeers(ctx, watcher, frames); inStream(err) {
		frames.end(err)
	}
}

func streamPeers(ctx context.Context, watcher *storage.Watcher, frames *frameWriter) error {
	const mostSkipped = 100 // then a bookmark keeps the client's revision within the history
	for skipped := 0; ; sleep.For(ctx, breath) {
		if err := frames.flush(); err != nil {
			return err
		}
		events, err := watcher.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range events {
			kind, peer := peerEvent(e)
			if skipped++; kind == storage.Bookmark && e.Type != storage.Bookmark && skipped < mostSkipped {
				continue
			}
			skipped = 0
			data, err := json.Marshal(peer)
			if err == nil {
				err = frames.frame(kind, data)
			}
			if err != nil {
				return err
			}
		}
	}
}

// peerEvent translates the event of a pod. A change that no policy can see becomes a bookmark.
func peerEvent(e storage.Event) (fsm.EventType, *podpeer.Peer) {
	before, now := &podpeer.Peer{}, &podpeer.Peer{}
	if e.Prev != nil {
		before = peerOf(e.Prev)
	}
	if e.Object != nil {
		now = peerOf(e.Object)
	}
	switch was, is := len(before.Addrs) > 0, len(now.Addrs) > 0 && e.Type != fsm.Deleted; {
	case is && !was:
		return fsm.Added, now
	case was && !is:
		return fsm.Deleted, now
	case is && !now.Equal(before):
		return fsm.Modified, now
	}
	return storage.Bookmark, &podpeer.Peer{ObjectMeta: metav1.ObjectMeta{ResourceVersion: strconv.FormatUint(e.Revision, 10)}}
}
