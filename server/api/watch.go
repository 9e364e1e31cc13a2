package api

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/gorilla/websocket"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/api/storage"
)

// Kubernetes ends watches after half an hour to an hour, spread so that clients do not all come back at once.
const (
	minWatchTimeout = 30 * time.Minute
	maxWatchTimeout = 24 * time.Hour
)

// watches serves watch requests.
type watches struct {
	store   *storage.Store
	out     *responder
	timeout requestTimeout // for starting the watch
	turns   turns
}

// serve streams changes until the client leaves, time is up, or the watch falls too far behind.
func (ws *watches) serve(w http.ResponseWriter, r *request) {
	o, frames, err := ws.parse(r)
	if err != nil {
		ws.out.fail(w, r.http, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.http.Context(), watchTimeout(o.TimeoutSeconds))
	defer cancel()
	watcher, err := ws.start(ctx, r, o)
	if err != nil && !inStream(err) {
		ws.out.fail(w, r.http, err)
		return
	}
	if websocket.IsWebSocketUpgrade(r.http) {
		frames.socket = acceptWebSocket(w, r.http, websocket.Subprotocols(r.http), cancel)
		// After a failed handshake, the error response has already been sent.
		if frames.socket == nil {
			return
		}
	} else {
		frames.respond(w)
	}
	defer frames.close()
	// If the watch could not start, err is one that the client expects inside the stream, so it is sent there.
	if err == nil {
		err = ws.stream(ctx, watcher, frames, frames.event)
	}
	// Any other error, such as a timeout or a client that has left, just closes the watch. If end cannot send the error, it
	// only logs that.
	if inStream(err) {
		frames.end(err)
	}
}

// parse reads what a watch selects, and how its client wants the events.
func (ws *watches) parse(r *request) (*storage.ListOptions, *frameWriter, error) {
	o, err := listOptions(r.query)
	if err != nil {
		return nil, nil, err
	}
	selectName(&o, r.info.Name)
	a, err := negotiate(r.http.Header.Get("Accept"), false, true)
	if err != nil {
		return nil, nil, err
	}
	return &o, &frameWriter{out: ws.out, r: r, accepted: a}, nil
}

func watchTimeout(seconds *int64) time.Duration {
	if seconds == nil || *seconds <= 0 {
		return minWatchTimeout + rand.N(minWatchTimeout)
	}
	// Cap the seconds before converting them, because the conversion could overflow.
	capped := min(*seconds, int64(maxWatchTimeout/time.Second))
	return time.Duration(capped) * time.Second
}

func (ws *watches) start(ctx context.Context, r *request, o *storage.ListOptions) (*storage.Watcher, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(ws.timeout))
	defer cancel()
	return ws.store.Watch(ctx, r.scope(), *o)
}

// inStream reports whether clients expect the error as an event of the watch, rather than as an HTTP status.
func inStream(err error) bool {
	var expired *storage.ExpiredError
	var tooLarge *storage.TooLargeError
	return errors.As(err, &expired) || errors.As(err, &tooLarge) || errors.Is(err, storage.ErrConversion)
}

// stream sends a watch's events until an error occurs or ctx ends. write adds one event to frames, or nothing.
func (ws *watches) stream(ctx context.Context, watcher *storage.Watcher, frames *frameWriter, write func(storage.Event) error) error {
	if err := frames.flush(); err != nil { // the headers tell the client that the watch has started
		return err
	}
	send := func(events ...storage.Event) error {
		for _, e := range events {
			if err := write(e); err != nil {
				return err
			}
		}
		if frames.pending == nil {
			return nil
		}
		return frames.flush()
	}
	for {
		events, err := watcher.Next(ctx)
		// When the watch's time is up, a last bookmark tells the client where to resume.
		if ctx.Err() != nil && err != nil {
			if bookmark, ok := watcher.Progress(); ok {
				return send(bookmark)
			}
		}
		if err != nil {
			return err
		}
		if err := ws.turns.take(ctx, frames.r.user, frames.r.info.Resource, func() error { return send(events...) }); err != nil {
			return err
		}
		// If ctx is canceled during this pause, the next round notices.
		sleep.For(ctx, minSendInterval)
	}
}

// minSendInterval is the minimum time between two writes of one watch. A single event is sent at once. In a burst, events
// are batched, because sending one costs about as much as sending ten.
const minSendInterval = 5 * time.Millisecond
