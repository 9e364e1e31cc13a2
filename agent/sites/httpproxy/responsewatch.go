package httpproxy

import (
	"net"
	"sync"
	"time"

	"github.com/holt-project/holt/agent/silence"
)

// responseWatch gives up a request whose response is late, if its node is to blame and another node can take the request.
type responseWatch struct {
	fallback fallback
	endpoint *endpoint
	timer    *time.Timer

	mu        sync.Mutex
	conn      net.Conn      // nil until the request has a connection
	stopped   chan struct{} // nil until the watch runs
	isOver    bool
	abandoned bool
}

// watchResponse starts a watch after a delay. conn may be nil until setConn. abandon must interrupt the wait for the response.
// The caller must call stop once.
func (f fallback) watchResponse(e *endpoint, conn net.Conn, delay time.Duration, abandon func()) *responseWatch {
	w := &responseWatch{fallback: f, endpoint: e, conn: conn}
	w.timer = time.AfterFunc(delay, func() { w.run(abandon) })
	return w
}

func (w *responseWatch) setConn(conn net.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conn = conn
}

// stop ends the watch, and reports whether it has abandoned the request. w may be nil.
func (w *responseWatch) stop() (abandoned bool) {
	if w == nil || w.timer.Stop() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isOver && w.stopped != nil {
		close(w.stopped)
	}
	w.isOver = true
	return w.abandoned
}

// run polls only while something is wrong. A request that a healthy node has acknowledged just waits for news about the nodes.
func (w *responseWatch) run(abandon func()) {
	stopped := make(chan struct{})
	w.mu.Lock()
	w.stopped = stopped
	w.mu.Unlock()
	for {
		nodes, replaced := w.endpoint.config.nodes.Get()
		isOver, isInDoubt := w.check(nodes.Of(w.endpoint.addr.Addr()), abandon)
		if isOver {
			return
		}
		var recheck <-chan time.Time
		if isInDoubt {
			recheck = time.After(silence.RecheckInterval)
		}
		select {
		case <-replaced:
		case <-recheck:
		case <-stopped:
			return
		}
	}
}

// check abandons the request if its node is lost, or is silent and has not acknowledged it. The kernel of a frozen node still
// acknowledges, so only the cluster can tell that node from a slow program.
func (w *responseWatch) check(node silence.State, abandon func()) (isOver, isInDoubt bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isOver {
		return true, false
	}
	if w.conn == nil {
		return false, true
	}
	var peer silence.Peer
	control(w.conn, func(fd int) { peer = silence.PeerOf(fd) })
	if peer.OwesAck && peer.Unheard >= node.AnswerDelay() {
		w.endpoint.suspect()
	}
	isNodeToBlame := node.Lost || node.Silent && peer.OwesAck
	if isNodeToBlame && w.fallback.mayResend && w.fallback.hasHealthyAlternative() {
		w.isOver = true
		w.abandoned = true
		abandon()
	}
	mayGetAlternative := isNodeToBlame && w.fallback.mayResend
	return w.isOver, peer.OwesAck || mayGetAlternative
}
