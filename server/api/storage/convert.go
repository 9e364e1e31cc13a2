package storage

import (
	"context"
	"errors"
	"slices"

	"github.com/holt-project/holt/fsm"
)

// ErrRedefined ends a watch of a custom resource whose CRD has changed or is gone. The client then starts a new watch.
var ErrRedefined = errors.New("the resource's CRD has changed")

// ErrConversion ends a watch whose objects cannot be converted. It is joined with the reason.
var ErrConversion = errors.New("a watched object cannot be converted")

// prefetch converts the candidates in batches if the selectors read their custom fields. The objects cache the result,
// so matching them calls no webhook. A failed conversion is recorded in s.err.
func (s *selector) prefetch(ctx context.Context, at snapshot, from fsm.Key) {
	if s.Kind.Custom != nil && len(s.others) > 0 && s.err == nil {
		_, s.err = s.Kind.ConvertAll(ctx, slices.Collect(s.candidates(at, from)))
	}
}

// nextCustom is Next with the objects in the watch's version.
func (w *Watcher) nextCustom(ctx context.Context) ([]Event, error) {
	// An error from next is returned at the end, with any events. A failed conversion takes precedence, whether it happened
	// while next matched the selectors or happens here.
	events, err := w.next(ctx)
	var objects []*fsm.Object
	for _, e := range events {
		if e.Object != nil {
			objects = append(objects, e.Object)
		}
	}
	if w.sel.err == nil {
		objects, w.sel.err = w.sel.Kind.ConvertAll(ctx, objects)
	}
	if w.sel.err != nil {
		w.bookmarks = false // a bookmark would skip the events that were not sent
		return nil, errors.Join(w.sel.err, ErrConversion)
	}
	for i := range events {
		if events[i].Object != nil {
			events[i].Object = objects[0]
			objects = objects[1:]
		}
	}
	return events, err
}

// pullCustom waits for changes while the kind is current. If the CRD is gone, it returns the remaining changes first. If
// the CRD has changed, it leaves them to the next watch, because the old schema would prune new fields.
func (w *Watcher) pullCustom(ctx context.Context) ([]fsm.Event, error) {
	custom := w.sel.Kind.Custom
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(custom.Lifetime, cancel)
	defer stop()
	// If the CRD has changed or is gone, an error from Next is dropped, because the watch ends with ErrRedefined.
	changes, err := w.source.Next(ctx)
	if custom.Current() {
		return changes, err
	}
	w.bookmarks = false
	if err != nil {
		changes, _ = w.source.Poll() // the watch ends in any case
	}
	if _, defined := w.now().Get(w.sel.Kind.DefinitionKey()); defined || len(changes) == 0 {
		return nil, ErrRedefined
	}
	return changes, nil
}
