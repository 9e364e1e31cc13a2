package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/fairness"
)

// Limits bound how many requests a server works on, and the memory that they hold. A forwarded request counts only at the
// server that received it. No user is exempt. Package fairness shares each limit among namespaces and users. On top of each
// limit, it has a reserve of an eighth for namespaces and users that hold little, and another for administrators.
type Limits struct {
	// Reads and Writes are the numbers of concurrent requests, without watches and logs. The defaults are 512 and 1024.
	// Nodes and servers have another quarter of each, and so has leader election. One user gets at most half of each.
	// Further requests wait.
	Reads, Writes int64
	// Queue is how many reads, and how many writes, may wait. The default is four times the concurrent requests.
	Queue int64
	// Wait is how long a request waits for a seat before it is rejected with 429. The default is 15 s.
	Wait time.Duration
	// BodyBytes bounds the total size of all request bodies. The default is 256 MiB. One user gets at most half. A request
	// that would exceed the bound gets 429. Nodes and servers have another quarter.
	BodyBytes int64
	// Streams is the number of open watches, logs and other streams. The default is 32,768. One user gets at most an eighth.
	// Nodes and servers have a separate, larger limit.
	Streams int64
}

const (
	defaultReads     = 512
	defaultWrites    = 1024
	defaultBodyBytes = 256 << 20
	defaultStreams   = 32768
	defaultWait      = 15 * time.Second
	// queueFactor is how many requests may wait for each seat.
	queueFactor = 4
	// systemDivisor sizes the additional limits for the cluster's own requests, which are a quarter as large.
	systemDivisor = 4
	// reserveDivisor sizes the reserves of each limit.
	reserveDivisor = 8
	// streamShareDivisor gives one user 4,096 streams by default, which is enough for any well-behaved client.
	streamShareDivisor = 8
	// machineStreamsFactor leaves room for the watches of thousands of nodes.
	machineStreamsFactor = 16
)

func (l Limits) withDefaults() Limits {
	if l.Reads <= 0 {
		l.Reads = defaultReads
	}
	if l.Writes <= 0 {
		l.Writes = defaultWrites
	}
	if l.BodyBytes <= 0 {
		l.BodyBytes = defaultBodyBytes
	}
	if l.Streams <= 0 {
		l.Streams = defaultStreams
	}
	if l.Wait <= 0 {
		l.Wait = defaultWait
	}
	return l
}

// bounds holds the gates and quotas that all clients of one server share.
type bounds struct {
	reads, writes lane
	bodies        split[*fairness.Quota]
	streams       split[*fairness.Streams]
	reports       reportPacer
}

// split holds one limit for nodes and servers, and one for all other clients, so that neither can use up the other's.
type split[T any] struct{ machines, clients T }

func (s split[T]) of(u auth.User) T {
	if fairness.IsMachine(u) {
		return s.machines
	}
	return s.clients
}

// lane holds the gates of reads or of writes.
type lane struct {
	gates  split[*fairness.Gate]
	leases *fairness.Gate
}

func newBounds(l Limits) bounds {
	streams := func(total int64) *fairness.Streams {
		limits := sharesOf(total)
		limits.Share = int(max(1, l.Streams/streamShareDivisor))
		return fairness.NewStreams(limits)
	}
	return bounds{
		reads:  l.lane(l.Reads),
		writes: l.lane(l.Writes),
		bodies: split[*fairness.Quota]{
			machines: fairness.NewQuota(sharesOf(l.BodyBytes / systemDivisor)),
			clients:  fairness.NewQuota(sharesOf(l.BodyBytes)),
		},
		streams: split[*fairness.Streams]{machines: streams(l.Streams * machineStreamsFactor), clients: streams(l.Streams)},
		reports: newReportPacer(),
	}
}

// sharesOf returns the limits for a total of which one user gets half.
func sharesOf(total int64) fairness.Limits {
	return fairness.Limits{Seats: int(total), Share: int(max(1, total/2)), Reserve: int(total / reserveDivisor)}
}

func (l Limits) lane(seats int64) lane {
	gate := func(seats int64) *fairness.Gate {
		queue := l.Queue
		if queue <= 0 {
			queue = queueFactor * seats
		}
		limits := sharesOf(seats)
		limits.Queue = int(queue)
		limits.QueueShare = int(max(1, queue/2))
		limits.Wait = l.Wait
		return fairness.New(limits)
	}
	systemSeats := max(1, seats/systemDivisor)
	return lane{gates: split[*fairness.Gate]{machines: gate(systemSeats), clients: gate(seats)}, leases: gate(systemSeats)}
}

// of returns the gate of a request. Leader election has its own gate, because an operator does nothing without its Lease.
// Any namespace can fill that gate, so nodes and servers do not use it.
func (l lane) of(u auth.User, i RequestInfo) *fairness.Gate {
	lease := i.Group == "coordination.k8s.io" && i.Resource == "leases" && i.Name != ""
	if lease && !fairness.IsMachine(u) {
		return l.leases
	}
	return l.gates.of(u)
}

// Load is how many requests a server works on, and how many wait.
type Load struct{ Reads, Writes, WaitingReads, WaitingWrites int }

// Load reports how busy the server is.
func (s *Server) Load() Load {
	var l Load
	l.Reads, l.WaitingReads = s.bounds.reads.load()
	l.Writes, l.WaitingWrites = s.bounds.writes.load()
	return l
}

func (l lane) load() (in, waiting int) {
	for _, gate := range []*fairness.Gate{l.gates.clients, l.gates.machines, l.leases} {
		gateIn, gateWaiting := gate.Load()
		in += gateIn
		waiting += gateWaiting
	}
	return in, waiting
}

// markAdministrator returns a request that all limits count as an administrator's, if the user's roles allow everything.
// Otherwise it returns r.
func (s *Server) markAdministrator(r *http.Request, user auth.User) *http.Request {
	if s.cfg.Roles == nil {
		return r
	}
	ctx := fairness.WithAdministrator(r.Context(), s.cfg.Roles, user)
	if ctx == r.Context() {
		return r
	}
	return r.WithContext(ctx)
}

func errBusy(what string) error { return apierrors.NewTooManyRequests(what, retrySeconds) }

// withSeat waits for a seat in the lane, and then serves the request.
func (s *Server) withSeat(l lane, w *responseWriter, r *http.Request, user auth.User, i RequestInfo, serve func()) {
	seat, err := l.of(user, i).Enter(r.Context(), fairness.FlowOf(r.Context(), user))
	if errors.Is(err, fairness.ErrBusy) {
		err = errBusy("too many requests are under way for this user or namespace, or on this server; try again later")
	}
	if err != nil {
		s.out.fail(w, r, err)
		return
	}
	w.seat = seat
	w.seated.Store(true)
	defer w.leaveSeat()
	serve()
}

// leaveSeat frees the request's seat if it has one. Any goroutine may call it.
func (x *responseWriter) leaveSeat() {
	if x.seated.Swap(false) {
		x.seat.Leave()
	}
}

// serveCountedStream serves a watch or a log, and counts it against the user's limit for as long as it is open. It replaces
// r.http with a request that is canceled if the stream is evicted.
func (s *Server) serveCountedStream(w *responseWriter, r *request, serve func()) {
	ctx := r.http.Context()
	ctx, stream, err := s.bounds.streams.of(r.user).Open(ctx, fairness.FlowOf(ctx, r.user))
	if err != nil {
		s.out.fail(w, r.http, errBusy("this user or namespace has too many open watches and log streams; try again later"))
		return
	}
	defer stream.Close()
	r.http = r.http.WithContext(ctx)
	w.stream = ctx
	serve()
}

// bodyStep is how many bytes of a body are charged at a time. Bytes that a client has only announced are not charged.
const bodyStep = 64 << 10

// readBody reads the whole body of a write. Its bytes count against the user's quota until release is called. After an
// error, they have already been released.
func readBody(r *http.Request, q *fairness.Quota, flow fairness.Flow) (body []byte, release func(), err error) {
	if e := r.Header.Get("Content-Encoding"); e != "" && e != "identity" {
		return nil, nil, errMediaType(acceptedTypes + " (not compressed)")
	}
	var buf bytes.Buffer
	counted := 0
	release = func() { q.GiveBack(flow, counted) }
	for {
		if !q.Take(flow, bodyStep) {
			release()
			return nil, nil, errBusy("this user, namespace or server has reached the memory limit for request bodies; try again later")
		}
		if counted == 0 {
			buf.Grow(int(min(max(r.ContentLength, 0), bodyStep)) + bytes.MinRead)
		}
		counted += bodyStep
		_, err := io.CopyN(&buf, r.Body, bodyStep)
		switch {
		case errors.Is(err, io.EOF):
			spare := counted - buf.Len()
			q.GiveBack(flow, spare)
			counted -= spare
			return buf.Bytes(), release, nil
		case err != nil:
			release()
			return nil, nil, fmt.Errorf("%w: %w", errUnreadableBody, err)
		}
	}
}
