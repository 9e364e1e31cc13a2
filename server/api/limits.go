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
	// Reads and Writes are the numbers of concurrent requests, without watches and logs; 0 stands for 512 and 1024. Another
	// quarter of each is reserved for nodes, servers and leader election. One user gets at most half of each. Further requests
	// wait, and are admitted fairly (package fairness).
	Reads, Writes int64
	// Queue is how many reads, and how many writes, may wait; 0 stands for four times the concurrent requests.
	Queue int64
	// Wait is how long a request waits to be worked on before it is refused with 429; 0 stands for 15 s.
	Wait time.Duration
	// BodyBytes bounds the total size of all request bodies; 0 stands for 256 MiB. One user gets at most half. A request that
	// would exceed the bound gets 429.
	BodyBytes int64
}

const (
	defaultReads     = 512
	defaultWrites    = 1024
	defaultBodyBytes = 256 << 20
	defaultWait      = 15 * time.Second
	// queueFactor is how many wait for each that is worked on.
	queueFactor = 4
	// systemPart is the part of the seats that the cluster itself has besides.
	systemPart = 4
	// maxStreams bounds the watches and logs that one user has open on one server: enough for any client that behaves,
	// and too few to take the server's memory.
	maxStreams = 4096
)

func (l Limits) withDefaults() Limits {
	for _, f := range []struct {
		limit *int64
		value int64
	}{{&l.Reads, defaultReads}, {&l.Writes, defaultWrites}, {&l.BodyBytes, defaultBodyBytes}} {
		if *f.limit <= 0 {
			*f.limit = f.value
		}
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
	return bounds{reads: l.lane(l.Reads), writes: l.lane(l.Writes), bodies: halves(l.BodyBytes),
		streams: newQuota(math.MaxInt64, maxStreams), reports: newReportPacer()}
}

func (l Limits) lane(seats int64) lane {
	gate := func(seats int64) *fairness.Gate {
		queue := l.Queue
		if queue <= 0 {
			queue = queueFactor * seats
		}
		return fairness.New(fairness.Limits{Seats: int(seats), Share: int(max(1, seats/2)), Queue: int(queue),
			QueueShare: int(max(1, queue/2)), Wait: l.Wait})
	}
	return lane{all: gate(seats), system: gate(max(1, seats/systemPart))}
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

// Load tells how busy the server is.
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
	all, each int64

	mu   sync.Mutex
	held int64            // guarded by mu
	by   map[string]int64 // guarded by mu; users at 0 have no entry
}

func newQuota(all, each int64) *quota { return &quota{all: all, each: each, by: map[string]int64{}} }

// halves makes a quota of which one user gets half.
func halves(all int64) *quota { return newQuota(all, max(1, all/2)) }

// take counts n more for user, and reports false if that would be too many.
func (q *quota) take(user string, n int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.held+n > q.all || q.by[user]+n > q.each {
		return false
	}
	q.held += n
	q.by[user] += n
	return true
}

func (q *quota) give(user string, n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held -= n
	q.by[user] -= n
	if q.by[user] <= 0 {
		delete(q.by, user)
	}
}

func errBusy(what string) error { return apierrors.NewTooManyRequests(what, retrySeconds) }

// within serves a request once its lane lets it in.
func (s *Server) within(l lane, w *responseWriter, r *http.Request, user auth.User, i RequestInfo, serve func()) {
	seat, err := l.of(user, i).Enter(r.Context(), user.Name)
	if errors.Is(err, fairness.ErrBusy) {
		err = errBusy("too many requests are under way, of this user or of all: try again later")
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

// streaming serves a watch or a log while it counts as one of its user's.
func (s *Server) streaming(w http.ResponseWriter, r *request, serve func()) {
	if !s.bounds.streams.take(r.user.Name, 1) {
		s.out.fail(w, r.http, errBusy("too many watches and logs of this user are open: try again later"))
		return
	}
	defer s.bounds.streams.give(r.user.Name, 1)
	serve()
}

// bodyStep is how many bytes of a body are charged at a time. Bytes that a client has only announced are not charged.
const bodyStep = 64 << 10

// readBody takes the whole body of a write. Its bytes count as user's until release is called.
func (q *quota) readBody(r *http.Request, user string) (body []byte, release func(), err error) {
	if e := r.Header.Get("Content-Encoding"); e != "" && e != "identity" {
		return nil, nil, errMediaType(acceptedTypes + " (not compressed)")
	}
	var into bytes.Buffer
	counted := int64(0)
	release = func() { q.give(user, counted) }
	for {
		if !q.take(user, bodyStep) {
			release()
			return nil, nil, errBusy("the bodies of the requests under way, of this user or of all, take too much memory: try again later")
		}
		if counted == 0 {
			into.Grow(int(min(max(r.ContentLength, 0), bodyStep)) + bytes.MinRead)
		}
		counted += bodyStep
		_, err := io.CopyN(&into, r.Body, bodyStep)
		switch {
		case errors.Is(err, io.EOF):
			spare := counted - int64(into.Len())
			q.give(user, spare)
			counted -= spare
			return into.Bytes(), release, nil
		case err != nil:
			release()
			return nil, nil, err
		}
	}
}
