package storage

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion/validation"

	"github.com/holt-project/holt/fsm"
)

// Bookmark is the type of an event that promises that everything up to its revision has been sent.
const Bookmark fsm.EventType = "BOOKMARK"

// Event is one step of a watch.
type Event struct {
	// Type is relative to the selectors, so an object that starts or stops matching is Added or Deleted.
	Type fsm.EventType
	// Object is shared and must not be changed. nil for a Bookmark.
	Object *fsm.Object
	// Prev is the stored object before the change, or nil.
	Prev *fsm.Object
	// Revision is that of the change or the bookmark. A watch that starts there misses nothing.
	Revision uint64
	// InitialEnd marks the bookmark that follows the initial objects (KEP-3157).
	InitialEnd bool
}

// initialBatch is how many of the initial objects Next returns at once.
const initialBatch = 500

// Watcher follows the changes of a scope. It holds no goroutine and needs no closing.
type Watcher struct {
	sel    *selector
	source *fsm.Watch
	now    func() fsm.View
	// start holds the initial objects, and from is the key of the next one. start is nil once all have been returned.
	start *fsm.View
	from  fsm.Key
	// markInitialEnd is set if a bookmark follows the initial objects.
	markInitialEnd bool
	// bookmarks is set if the client wants periodic bookmarks.
	bookmarks        bool
	bookmarkInterval time.Duration
	nextBookmark     time.Time
	// sent is the newest revision that the client knows of.
	sent uint64
}

// Watch starts following the scope, either after o.ResourceVersion or with the existing objects. ctx applies only to the
// start. Watch fails with ExpiredError if the changes after the starting point have been compacted.
func (s *Store) Watch(ctx context.Context, scope Scope, o ListOptions) (*Watcher, error) {
	o.Watch = true
	internalversion.SetListOptionsDefaults(&o, true)
	if errs := validation.ValidateListOptions(&o, true); len(errs) > 0 {
		return nil, &InvalidError{errs}
	}
	sel, err := scope.selector(o)
	if err != nil {
		return nil, err
	}
	revision, err := parseRevision(o.ResourceVersion)
	if err != nil {
		return nil, err
	}
	w := &Watcher{
		sel: sel, now: s.state.View, bookmarks: o.AllowWatchBookmarks, bookmarkInterval: s.bookmarkEvery, nextBookmark: time.Now().Add(s.bookmarkEvery),
	}
	initial := o.SendInitialEvents != nil && *o.SendInitialEvents
	if initial || revision == 0 {
		v, err := s.currentView(ctx, o.ResourceVersion)
		if err != nil {
			return nil, err
		}
		revision = v.Revision()
		if initial {
			w.start = &v
			w.markInitialEnd = o.AllowWatchBookmarks
		}
	}
	w.sent = revision
	if w.source, err = s.state.Watch(sel.resource, scope.Namespace, revision); err != nil {
		return nil, w.failed(err)
	}
	if name, ok := sel.requiredValue(fieldName); ok {
		w.source.OnlyName(name)
	} else if index, value, ok := sel.index(); ok {
		w.source.OnlyIndexed(index, value)
	}
	return w, nil
}

// failed translates a compaction error into an ExpiredError.
func (w *Watcher) failed(err error) error {
	if !errors.Is(err, fsm.ErrCompacted) {
		return err
	}
	return &ExpiredError{message: fmt.Sprintf("too old resource version: %d (%d)", w.sent, w.now().Revision())}
}

// Next returns the next events, at least one, in order; it waits for them if need be. It fails with ExpiredError when
// the client was too slow, and with ctx's error.
func (w *Watcher) Next(ctx context.Context) ([]Event, error) {
	if w.sel.Kind.Custom != nil {
		return w.nextCustom(ctx)
	}
	return w.next(ctx)
}

// next waits for events. If a conversion fails, it returns no error, and the caller must check w.sel.err.
func (w *Watcher) next(ctx context.Context) ([]Event, error) {
	if w.start != nil {
		if events := w.initial(ctx); len(events) > 0 || w.sel.err != nil {
			return events, nil
		}
	}
	for {
		// A deadline error while ctx is still live only means that a bookmark is due. Any other error is final.
		changes, err := w.pull(ctx)
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case !errors.Is(err, context.DeadlineExceeded):
			return nil, w.failed(err)
		}
		if events := w.translate(ctx, changes); len(events) > 0 || w.sel.err != nil {
			return events, nil
		}
		if w.bookmarks && !time.Now().Before(w.nextBookmark) {
			w.nextBookmark = time.Now().Add(w.bookmarkInterval)
			if bookmark, ok := w.Progress(); ok {
				return []Event{bookmark}, nil
			}
		}
	}
}

// Progress returns a bookmark if the client wants bookmarks and the watch has advanced since the last event. At the end of
// a watch, it lets the client resume from a recent revision.
func (w *Watcher) Progress() (Event, bool) {
	at := w.source.Revision()
	if w.start != nil || !w.bookmarks || at <= w.sent {
		return Event{}, false
	}
	w.sent = at
	return Event{Type: Bookmark, Revision: at}, true
}

// initial returns the next batch of initial objects. The last batch ends with the bookmark, if the client wants one.
func (w *Watcher) initial(ctx context.Context) []Event {
	var events []Event
	for o := range w.sel.selected(ctx, *w.start, w.from) {
		if len(events) == initialBatch {
			w.from = o.Key
			return events
		}
		events = append(events, Event{Type: fsm.Added, Object: o, Revision: o.Revision})
	}
	if w.markInitialEnd {
		events = append(events, Event{Type: Bookmark, Revision: w.start.Revision(), InitialEnd: true})
	}
	w.start = nil
	return events
}

// pull waits for changes, but not beyond the time of the next bookmark.
func (w *Watcher) pull(ctx context.Context) ([]fsm.Event, error) {
	if w.bookmarks {
		bounded, cancel := context.WithDeadline(ctx, w.nextBookmark)
		defer cancel()
		ctx = bounded
	}
	if w.sel.Kind.Custom != nil {
		return w.pullCustom(ctx)
	}
	return w.source.Next(ctx)
}

// translate converts changes to events, and leaves out those that do not match the selectors.
func (w *Watcher) translate(ctx context.Context, changes []fsm.Event) []Event {
	var events []Event
	if w.sel.matchesAll() {
		events = make([]Event, 0, len(changes))
	}
	for _, c := range changes {
		if e := w.sel.event(ctx, c); e.Type != "" {
			events = append(events, e)
			w.sent = e.Revision
		}
	}
	return events
}

// event returns the event for a change, relative to the selectors. Its type is empty if the client should see nothing.
func (s *selector) event(ctx context.Context, c fsm.Event) Event {
	if s.omits(c.Object.Key) {
		return Event{}
	}
	matchesNow := c.Type != fsm.Deleted && s.matches(ctx, c.Object.Value)
	matchedBefore := c.Prev != nil && s.matches(ctx, c.Prev.Value)
	e := Event{Object: c.Object, Prev: c.Prev, Revision: c.Object.Revision}
	switch {
	case matchesNow && matchedBefore:
		e.Type = fsm.Modified
	case matchesNow:
		e.Type = fsm.Added
	case matchedBefore:
		e.Type = fsm.Deleted
		e.Object = lastSeen(c)
	}
	return e
}

// lastSeen returns the object of a DELETED event, with the revision of the change that removed it. An object that stopped
// matching the selectors is shown in its last matching state.
func lastSeen(c fsm.Event) *fsm.Object {
	if c.Type == fsm.Deleted {
		return c.Object
	}
	v := c.Prev.Value.DeepCopyObject().(fsm.Value)
	v.SetResourceVersion(strconv.FormatUint(c.Object.Revision, 10))
	return &fsm.Object{Key: c.Prev.Key, Revision: c.Object.Revision, Value: v}
}
