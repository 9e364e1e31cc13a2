package api

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/fairness"
)

// Limits bound how many requests a server works on, and the memory that they hold. A forwarded request counts only at the
// server that received it. No user is exempt.
type Limits struct {
	// Reads and Writes are the numbers of concurrent requests, without watches and logs. The defaults are 512 and 1024.
	// Another quarter of each is reserved for nodes, servers and leader election. One user gets at most half of each.
	// Further requests wait, and are admitted fairly (package fairness).
	Reads, Writes int64
	// Queue is how many reads, and how many writes, may wait. The default is four times the concurrent requests.
	Queue int64
	// Wait is how long a request waits for a seat before it is rejected with 429. The default is 15 s.
	Wait time.Duration
	// BodyBytes bounds the total size of all request bodies. The default is 256 MiB. One user gets at most half. A request
	// that would exceed the bound gets 429.
	BodyBytes int64
}

const (
	defaultReads     = 512
	defaultWrites    = 1024
	defaultBodyBytes = 256 << 20
	defaultWait      = 15 * time.Second
	// queueFactor is how many requests may wait for each seat.
	queueFactor = 4
	// systemSeatsDivisor sizes the additional gate for the cluster's own requests, which has a quarter as many seats.
	systemSeatsDivisor = 4
	// maxStreams bounds the watches and logs that one user has open on one server. It is enough for any
	// well-behaved client, but too few to exhaust the server's memory.
	maxStreams = 4096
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
	if l.Wait <= 0 {
		l.Wait = defaultWait
	}
	return l
}

// bounds holds the gates and quotas that all clients of one server share.
type bounds struct {
	reads, writes   lane
	bodies, streams *quota
	reports         reportPacer
}

// lane holds the two gates of reads or of writes. system is for nodes, servers and leader election, and all for other
// requests.
type lane struct{ all, system *fairness.Gate }

func newBounds(l Limits) bounds {
	return bounds{
		reads:   l.lane(l.Reads),
		writes:  l.lane(l.Writes),
		bodies:  newQuota(l.BodyBytes, max(1, l.BodyBytes/2)),
		streams: newQuota(math.MaxInt64, maxStreams),
		reports: newReportPacer(),
	}
}

func (l Limits) lane(seats int64) lane {
	gate := func(seats int64) *fairness.Gate {
		queue := l.Queue
		if queue <= 0 {
			queue = queueFactor * seats
		}
		return fairness.New(fairness.Limits{
			Seats:      int(seats),
			Share:      int(max(1, seats/2)),
			Queue:      int(queue),
			QueueShare: int(max(1, queue/2)),
			Wait:       l.Wait,
		})
	}
	return lane{all: gate(seats), system: gate(max(1, seats/systemSeatsDivisor))}
}

// of returns the gate of a request. The leader election of every client uses the system's gate, because nothing works
// without a leader. Each user gets only a fair share there too.
func (l lane) of(u auth.User, i RequestInfo) *fairness.Gate {
	leases := i.Group == "coordination.k8s.io" && i.Resource == "leases" && i.Name != ""
	if leases || u.In(auth.NodesGroup) || u.In(auth.ServersGroup) {
		return l.system
	}
	return l.all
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
	in, waiting = l.all.Load()
	systemIn, systemWaiting := l.system.Load()
	return in + systemIn, waiting + systemWaiting
}

// quota bounds the total and each user's share of an amount, such as bytes or streams.
type quota struct {
	total, perUser int64

	mu     sync.Mutex
	held   int64            // guarded by mu
	heldBy map[string]int64 // guarded by mu; users at 0 have no entry
}

func newQuota(total, perUser int64) *quota {
	return &quota{total: total, perUser: perUser, heldBy: map[string]int64{}}
}

// take reserves n for user. It returns false, and reserves nothing, if that would exceed a limit.
func (q *quota) take(user string, n int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.held+n > q.total || q.heldBy[user]+n > q.perUser {
		return false
	}
	q.held += n
	q.heldBy[user] += n
	return true
}

func (q *quota) giveBack(user string, n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held -= n
	q.heldBy[user] -= n
	if q.heldBy[user] <= 0 {
		delete(q.heldBy, user)
	}
}

func errBusy(what string) error { return apierrors.NewTooManyRequests(what, retrySeconds) }

// withSeat waits for a seat in the lane, and then serves the request.
func (s *Server) withSeat(l lane, w *responseWriter, r *http.Request, user auth.User, i RequestInfo, serve func()) {
	seat, err := l.of(user, i).Enter(r.Context(), user.Name)
	if errors.Is(err, fairness.ErrBusy) {
		err = errBusy("too many requests are under way for this user or on this server; try again later")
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

// serveCountedStream serves a watch or a log, and counts it against the user's limit for as long as it is open.
func (s *Server) serveCountedStream(w http.ResponseWriter, r *request, serve func()) {
	if !s.bounds.streams.take(r.user.Name, 1) {
		s.out.fail(w, r.http, errBusy("this user has too many open watches and log streams; try again later"))
		return
	}
	defer s.bounds.streams.giveBack(r.user.Name, 1)
	serve()
}

// bodyStep is how many bytes of a body are charged at a time. Bytes that a client has only announced are not charged.
const bodyStep = 64 << 10

// readBody reads the whole body of a write. Its bytes count against the user's quota until release is called. After an
// error, they have already been released.
func (q *quota) readBody(r *http.Request, user string) (body []byte, release func(), err error) {
	if e := r.Header.Get("Content-Encoding"); e != "" && e != "identity" {
		return nil, nil, errMediaType(acceptedTypes + " (not compressed)")
	}
	var buf bytes.Buffer
	counted := int64(0)
	release = func() { q.giveBack(user, counted) }
	for {
		if !q.take(user, bodyStep) {
			release()
			return nil, nil, errBusy("this user or this server has reached the memory limit for request bodies; try again later")
		}
		if counted == 0 {
			buf.Grow(int(min(max(r.ContentLength, 0), bodyStep)) + bytes.MinRead)
		}
		counted += bodyStep
		_, err := io.CopyN(&buf, r.Body, bodyStep)
		switch {
		case errors.Is(err, io.EOF):
			spare := counted - int64(buf.Len())
			q.giveBack(user, spare)
			counted -= spare
			return buf.Bytes(), release, nil
		case err != nil:
			release()
			return nil, nil, err
		}
	}
}
