package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"time"
	"weak"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
)

// view is a narrow form of a resource that all agents list and watch. Each version of an object is encoded and compared
// once, however many agents watch.
type view struct {
	resource schema.GroupVersionResource
	// of returns the narrow form, and whether the view includes the object at all.
	of func(fsm.Value) (narrow any, shown bool)
	// changed reports whether watchers must learn of a change.
	changed func(old, now fsm.Value) bool
	// gzip compresses the events of watches, which is worthwhile for large objects.
	gzip bool

	items sync.Map // *viewItem by weak.Pointer[fsm.Object]; an item is removed when its object is collected
}

// viewItem is one version of an object in a view.
type viewItem struct {
	data  []byte
	err   error
	shown bool

	compare sync.Once
	changed bool // against the previous version; set by compare

	mu      sync.Mutex
	gzipped map[fsm.EventType][]byte // guarded by mu
}

func (i *viewItem) gzipFrame(t fsm.EventType) []byte {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.gzipped == nil {
		i.gzipped = map[fsm.EventType][]byte{}
	}
	if i.gzipped[t] == nil {
		i.gzipped[t] = gzipFrame(t, i.data)
	}
	return i.gzipped[t]
}

// item returns o as the view shows it, from the cache if possible. An encoding error is cached in the item's err field,
// which fails the request that needs the item.
func (v *view) item(o *fsm.Object) *viewItem {
	key := weak.Make(o)
	if item, ok := v.items.Load(key); ok {
		return item.(*viewItem)
	}
	narrow, shown := v.of(o.Value)
	made := &viewItem{shown: shown}
	made.data, made.err = json.Marshal(narrow)
	item, raced := v.items.LoadOrStore(key, made)
	if !raced {
		runtime.AddCleanup(o, v.items.Delete, any(key))
	}
	return item.(*viewItem)
}

// event translates an event of the resource. The item is nil for a bookmark, and for a change that the view does not show.
func (v *view) event(e storage.Event) (fsm.EventType, *viewItem) {
	if e.Type == storage.Bookmark {
		return e.Type, nil
	}
	now := v.item(e.Object)
	wasShown := e.Prev != nil && v.item(e.Prev).shown
	isShown := now.shown && e.Type != fsm.Deleted
	switch {
	case isShown && !wasShown:
		return fsm.Added, now
	case wasShown && !isShown:
		return fsm.Deleted, now
	case isShown:
		now.compare.Do(func() { now.changed = v.changed(e.Prev.Value, e.Object.Value) })
		if now.changed {
			return fsm.Modified, now
		}
	}
	return storage.Bookmark, nil
}

func (s *Server) serveView(w *responseWriter, r *request, v *view) {
	r.kind = s.cfg.Kinds.ByResource(v.resource)
	if r.info.Verb == "watch" {
		s.deferWatch(w, r, func() { s.watches.watchView(w, r, v) })
	} else {
		s.withSeat(s.bounds.reads, w, r.http, r.user, r.info, func() { s.watches.listView(w, r, v) })
	}
}

// listView lists a view. The list is linearizable, because the agents that act as witnesses for fencing depend on that.
func (ws *watches) listView(w http.ResponseWriter, r *request, v *view) {
	ctx, cancel := context.WithTimeout(r.http.Context(), time.Duration(ws.timeout))
	defer cancel()
	page, err := ws.store.List(ctx, r.scope(), storage.ListOptions{})
	if err != nil {
		ws.out.fail(w, r.http, err)
		return
	}
	segments := [][]byte{fmt.Appendf(nil, `{"metadata":{"resourceVersion":%q},"items":[`, listMeta(page).ResourceVersion)}
	comma := []byte(",")
	for _, o := range page.Objects {
		item := v.item(o)
		switch {
		case item.err != nil:
			ws.out.fail(w, r.http, item.err)
			return
		case item.shown && len(segments) == 1:
			segments = append(segments, item.data)
		case item.shown:
			segments = append(segments, comma, item.data)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	// A failed write means that the client is gone, so there is nothing to report.
	write(w, r.http, http.StatusOK, append(segments, []byte("]}")))
}

func (ws *watches) watchView(w http.ResponseWriter, r *request, v *view) {
	ctx, cancel := context.WithTimeout(r.http.Context(), watchTimeout(nil))
	defer cancel()
	watcher, err := ws.start(ctx, r, &storage.ListOptions{ResourceVersion: r.query.Get("resourceVersion"), AllowWatchBookmarks: true})
	if err != nil {
		ws.out.fail(w, r.http, err)
		return
	}
	frames := &frameWriter{out: ws.out, r: r, accepted: accepted{format: formatJSON}, gzip: v.gzip && acceptsGzip(r.http)}
	frames.respond(w)
	defer frames.close()
	// The response has begun, so only the errors that clients expect as events are sent. Any other just closes the watch.
	// If end cannot send the event, it only logs that.
	if err := ws.stream(ctx, watcher, frames, v.writer(frames)); inStream(err) {
		frames.end(err)
	}
}

// writer returns the function that adds an event to frames. A change that the view does not show costs no write.
func (v *view) writer(frames *frameWriter) func(storage.Event) error {
	const maxSkipped = 100 // after that many, a bookmark keeps the client's revision within the history
	skipped := 0
	return func(e storage.Event) error {
		kind, item := v.event(e)
		skipped++
		if item == nil && e.Type != storage.Bookmark && skipped < maxSkipped {
			return nil
		}
		skipped = 0
		switch {
		case item == nil:
			return frames.frame(kind, fmt.Appendf(nil, `{"metadata":{"resourceVersion":"%d"}}`, e.Revision))
		case item.err != nil:
			return item.err
		case frames.gzip:
			// added flushes it when it is full, and returns that error.
			frames.buffer().Write(item.gzipFrame(kind))
			return frames.added(item.data)
		}
		return frames.frame(kind, item.data)
	}
}
