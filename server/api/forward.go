package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
)

// The headers between servers. Identity is believed only from a server's certificate (fromServer).
const (
	headerUser   = "X-Remote-User"
	headerUID    = "X-Remote-Uid"
	headerGroup  = "X-Remote-Group"
	headerExtra  = "X-Remote-Extra-"
	headerPrefix = "X-Remote-"
	// headerTrusted is the user's field Trusted, as "true" or "false".
	headerTrusted = "X-Holt-Trusted"
	// headerUndone marks a response that is not for the client: the forwarding server tries again. Its values follow.
	headerUndone = "X-Holt-Undone"

	undoneNotLeader = "not-leader" // certainly not applied by this attempt: the server does not lead
	undoneLost      = "lost"       // it may have been applied
	undoneForgotten = "forgotten"  // not applied by this attempt: its ID is too old
	undoneVoid      = "void"       // not applied by any attempt: one has spent its ID to say so, and was lost itself
)

// forwardBackoff spaces the attempts to reach the leader. Its delays are short enough that a write succeeds soon after an
// election, and long enough not to disturb the election.
var forwardBackoff = backoff.Policy{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// fromServer reports whether the TLS peer itself is a server of the cluster. A token, of whatever group, is not enough.
func fromServer(r *http.Request, u auth.User) bool {
	return r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && r.Header.Get("Authorization") == "" && u.In(auth.ServersGroup)
}

func remoteUser(h http.Header) auth.User {
	u := auth.User{Name: h.Get(headerUser), UID: h.Get(headerUID), Groups: h.Values(headerGroup)}
	// Releases up to v0.2.0 lack the header. Their administrators must keep working, and these servers show the keys themselves.
	u.Trusted = u.Privileged() && h.Get(headerTrusted) != "false"
	for k, values := range h {
		if name, ok := strings.CutPrefix(k, headerExtra); ok {
			key, err := url.PathUnescape(strings.ToLower(name))
			if err != nil {
				continue
			}
			if u.Extra == nil {
				u.Extra = map[string][]string{}
			}
			u.Extra[key] = values
		}
	}
	return u
}

func setRemoteUser(h http.Header, u auth.User) {
	for k := range h {
		if strings.HasPrefix(k, headerPrefix) {
			h.Del(k)
		}
	}
	h.Set(headerUser, u.Name)
	if u.UID != "" {
		h.Set(headerUID, u.UID)
	}
	for _, g := range u.Groups {
		h.Add(headerGroup, g)
	}
	for k, values := range u.Extra {
		for _, v := range values {
			h.Add(headerExtra+url.PathEscape(k), v)
		}
	}
}

// forwarder has writes carried out by the leader: by the writer when that is this server.
type forwarder struct {
	leadership Leadership
	writer     *writer
	transport  http.RoundTripper // to the other servers; nil refuses
	bodies     *quota
	out        *responder
	timeout    requestTimeout
	log        *slog.Logger
}

// serve carries out a write on the leader, wherever that is, and follows it when it changes.
func (f *forwarder) serve(w http.ResponseWriter, r *request, forwarded bool) {
	body, release, err := f.body(w, r, forwarded)
	if err != nil {
		f.out.fail(w, r.http, err)
		return
	}
	defer release()
	r.body = body
	if r.attempt, err = f.first(r, forwarded); err != nil {
		f.out.fail(w, r.http, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.http.Context(), f.timeout.of(r.query))
	defer cancel()
	var firstFailure time.Time
	for delay := forwardBackoff.First; ; delay = forwardBackoff.Next(delay) {
		done, err := f.try(ctx, w, r, forwarded)
		switch {
		case done:
			return
		case forwarded: // the server that took the write in looks for the leader, not this one
			w.Header().Set(headerUndone, undone(err))
			f.out.fail(w, r.http, err)
			return
		case r.attempt.never(err):
			r.attempt = f.begin(r)
			err = errNoLeader{}
		case r.attempt.repeated || errors.Is(err, errLost):
			r.attempt.repeated = true
			err = unknownError{err}
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		overdue := f.leadership.LeaderOverdue(firstFailure)
		if isOutage(overdue) && !isUnknown(err) {
			err = overdue
		}
		if errors.Is(err, fsm.ErrForgotten) || overdue != nil || !sleep.For(ctx, backoff.Jitter(delay)) {
			f.out.fail(w, r.http, err)
			return
		}
	}
}

// body takes the body of a write, for which the client has as long as for the whole request.
func (f *forwarder) body(w http.ResponseWriter, r *request, forwarded bool) (body []byte, release func(), err error) {
	bodies := f.bodies
	if forwarded { // counted by the server that took it in
		bodies = newQuota(maxBody+bodyStep, maxBody+bodyStep)
	}
	control := http.NewResponseController(w)
	deadline := time.Now().Add(f.timeout.of(r.query)) // the network's clock, not the API's
	if err := control.SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return nil, nil, err
	}
	body, release, err = bodies.readBody(r.http, r.user.Name)
	if err == nil {
		_ = control.SetReadDeadline(time.Time{}) // fails as it did above
	}
	return body, release, err
}

// first is the attempt that the server which took the write in is at, or a new one if that is this server.
func (f *forwarder) first(r *request, forwarded bool) (attempt, error) {
	if h := r.http.Header.Get(headerAttempt); forwarded && h != "" {
		return parseAttempt(h)
	}
	return f.begin(r), nil
}

func (f *forwarder) begin(r *request) attempt {
	if r.info.Verb == "deletecollection" {
		return attempt{}
	}
	return newAttempt(f.writer.store.View().Index())
}

// errLost says that an attempt got no answer: it may have been applied.
var errLost = errors.New("the leader was lost before it answered")

// undone returns the mark by which an answer passes err to the forwarding server. There, asError turns it back into an error.
func undone(err error) string {
	switch {
	case errors.Is(err, errLost):
		return undoneLost
	case errors.Is(err, fsm.ErrForgotten):
		return undoneForgotten
	case errors.Is(err, fsm.ErrVoid):
		return undoneVoid
	}
	return undoneNotLeader
}

func asError(undone string) error {
	switch undone {
	case undoneNotLeader:
		return errNoLeader{}
	case undoneForgotten:
		return fsm.ErrForgotten
	case undoneVoid:
		return fsm.ErrVoid
	}
	return errLost
}

// errNoLeader says that no server is known to lead.
type errNoLeader struct{}

func (errNoLeader) Error() string   { return "no server leads the cluster" }
func (errNoLeader) NotLeader() bool { return true }

// try makes one attempt. It reports false, and why, when there is no answer for the client yet.
func (f *forwarder) try(ctx context.Context, w http.ResponseWriter, r *request, forwarded bool) (done bool, err error) {
	_, address, self := f.leadership.Leader()
	switch {
	case self:
		r.warnings = nil
		res, err := f.writer.write(ctx, r)
		switch {
		case isNotLeader(err), errors.Is(err, fsm.ErrForgotten), errors.Is(err, fsm.ErrVoid):
			return false, err
		case isUnknown(err):
			return false, fmt.Errorf("%w: %w", errLost, err)
		case err != nil:
			r.caller.report(true)
			f.out.fail(w, r.http, err)
		default:
			r.caller.report(false)
			f.out.send(w, r, res)
		}
		return true, nil
	case forwarded, address == "", f.transport == nil: // forwarding twice could make a loop
		return false, errNoLeader{}
	}
	return f.forward(ctx, w, r, address)
}

// forward sends the write to the leader and passes its answer on.
func (f *forwarder) forward(ctx context.Context, w http.ResponseWriter, r *request, address string) (done bool, err error) {
	var sent atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}
	trace.Got1xxResponse = func(int, textproto.MIMEHeader) error { // the leader waits for a webhook
		r.caller.w.leaveSeat()
		return nil
	}
	ctx, cancel := context.WithCancel(httptrace.WithClientTrace(ctx, trace))
	defer cancel()
	out, err := f.forwarded(ctx, r, address)
	if err != nil {
		f.out.fail(w, r.http, err)
		return true, nil
	}
	answered := make(chan struct{})
	watching := time.AfterFunc(leaderPoll, func() { f.giveUp(cancel, answered, address) }) // most answers come before
	stopWatching := sync.OnceFunc(func() {
		watching.Stop()
		close(answered)
	})
	defer stopWatching()
	res, err := f.transport.RoundTrip(out)
	switch {
	case err != nil && !sent.Load():
		f.log.Debug("the leader cannot be reached", "address", address, "error", err)
		return false, errNoLeader{}
	case err != nil:
		return false, fmt.Errorf("%w: %w", errLost, err)
	}
	defer res.Body.Close()
	if mark := res.Header.Get(headerUndone); mark != "" {
		return false, asError(mark)
	}
	// The client gets no byte before the body has arrived, so a response that breaks off can be fetched again.
	head := newBuffer()
	defer releaseBuffer(head)
	if _, err := head.ReadFrom(io.LimitReader(res.Body, maxBufferedResponse)); err != nil {
		return false, fmt.Errorf("%w: %w", errLost, err)
	}
	stopWatching()
	r.caller.takeAnnotations(res.Header)
	f.relay(w, r, res, head.Bytes())
	return true, nil
}

// maxBufferedResponse bounds how many bytes of the leader's response a follower holds. The list that answers a
// deletecollection can be much larger, and the rest is streamed.
const maxBufferedResponse = maxBody + 1<<20

// leaderPoll is how often a write under way looks whether its leader still is one.
const leaderPoll = 50 * time.Millisecond

// giveUp cancels a forwarded write, until it is answered, as soon as its leader is in doubt: it is repeated then.
func (f *forwarder) giveUp(cancel context.CancelFunc, answered <-chan struct{}, address string) {
	t := time.NewTicker(leaderPoll)
	defer t.Stop()
	for {
		if _, now, self := f.leadership.Leader(); self || now != address {
			cancel()
			return
		}
		select {
		case <-t.C:
		case <-answered:
			return
		}
	}
}

func (f *forwarder) forwarded(ctx context.Context, r *request, address string) (*http.Request, error) {
	u := url.URL{Scheme: "https", Host: address, Path: r.http.URL.Path, RawPath: r.http.URL.RawPath, RawQuery: r.http.URL.RawQuery}
	out, err := http.NewRequestWithContext(ctx, r.http.Method, u.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, apierrors.NewInternalError(fmt.Errorf("forward to the leader: %w", err))
	}
	for _, k := range []string{"Accept", "Accept-Encoding", "Content-Type", "User-Agent"} {
		if v := r.http.Header.Values(k); len(v) > 0 {
			out.Header[k] = v
		}
	}
	out.Header.Set(headerAuditID, r.id)
	setRemoteUser(out.Header, r.user)
	out.Header.Set(headerTrusted, strconv.FormatBool(r.user.Trusted))
	if r.attempt.named() {
		out.Header.Set(headerAttempt, r.attempt.header())
	}
	return out, nil
}

// relay sends the leader's response, whose first bytes are head. If the rest fails, it aborts the client's stream, so a
// truncated body never looks complete.
func (f *forwarder) relay(w http.ResponseWriter, r *request, res *http.Response, head []byte) {
	for k, values := range res.Header {
		if k != headerAuditID && k != "Connection" && k != "Date" {
			w.Header()[k] = values
		}
	}
	w.WriteHeader(res.StatusCode)
	_, err := w.Write(head)
	if err == nil && len(head) == maxBufferedResponse {
		_, err = io.Copy(w, res.Body)
	}
	if err != nil {
		f.log.Debug("the leader's answer broke off", "path", r.info.Path, "error", err)
		panic(http.ErrAbortHandler)
	}
}
