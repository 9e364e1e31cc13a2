package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/server/consensus/disk"
)

// The questions that servers ask each other, one byte each. They are on the wire and must never change.
const (
	askState  = 's' // what are your ID and your term?
	askIndex  = 'i' // you lead: which entry must I have applied to serve a read?
	askDigest = 'd' // what is your state, and after which entry?
	askHealth = 'h' // how far are you, and which formats and kinds do you know?
	askLost   = 'l' // has the leader's process exited?
	askTimers = 't' // how far have your timeouts grown?
)

// answer is the response to a question. It is sent as one line of JSON.
type answer struct {
	ID      string `json:"id"` // name/diskID
	Address string `json:"address"`
	Cluster string `json:"cluster"`
	Lineage string `json:"lineage,omitempty"`
	Term    uint64 `json:"term"`
	// Last is the last entry of the log, committed or not.
	Last uint64 `json:"last"`
	// For askDigest, Index is the entry that Digest belongs to. For askIndex, Index, Commit and CommitTerm are the fields
	// of a confirmation.
	Index      uint64 `json:"index,omitempty"`
	Commit     uint64 `json:"commit,omitempty"`
	CommitTerm uint64 `json:"commitTerm,omitempty"`
	// Digest is the state's digest after the entry at Index; only for askDigest.
	Digest string `json:"digest,omitempty"`
	// Health is only for askHealth.
	Health *Health `json:"health,omitempty"`
	// Lost is the ID of the leader if it no longer leads; only for askLost.
	Lost string `json:"lost,omitempty"`
	// Timers is only for askTimers.
	Timers *timersReport `json:"timers,omitempty"`
	// Disk is the pressure on the server's disk.
	Disk disk.Pressure `json:"disk,omitempty"`
	// Error, unless empty, explains why the question could not be answered.
	Error string `json:"error,omitempty"`
}

// peers sends questions to the other servers.
type peers struct {
	life  *lifetime
	mux   *mux
	trans *transport
	raft  *raft.Raft
	self  *serverID

	mu    sync.Mutex
	calls map[peerKey]*sharedCall[answer] // guarded by mu
	// fullDisks has the servers whose latest answer reported a full disk. timersExchange asks them all once a second.
	fullDisks map[string]disk.Pressure // by ID; guarded by mu
}

func newPeers(life *lifetime, mux *mux, trans *transport, raft *raft.Raft, self *serverID) *peers {
	return &peers{life: life, mux: mux, trans: trans, raft: raft, self: self, calls: map[peerKey]*sharedCall[answer]{},
		fullDisks: map[string]disk.Pressure{}}
}

func (p *peers) noteDisk(a answer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Disk == disk.NoPressure {
		delete(p.fullDisks, a.ID)
	} else {
		p.fullDisks[a.ID] = a.Disk
	}
}

// diskPressure returns what a server last reported about its disk.
func (p *peers) diskPressure(id raft.ServerID) disk.Pressure {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fullDisks[string(id)]
}

// anyDiskIsFull reports whether the last report of any other server, including a former member, was a full disk.
func (p *peers) anyDiskIsFull() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.fullDisks) > 0
}

type peerKey struct {
	address  string
	question byte
}

// ask asks the server at address. Callers with the same question share the next round trip.
func (p *peers) ask(ctx context.Context, address string, question byte) (answer, error) {
	key := peerKey{address, question}
	p.mu.Lock()
	call, ok := p.calls[key]
	if !ok {
		conn := &questionConn{peers: p, key: key}
		call = &sharedCall[answer]{call: conn.ask, spawn: p.life.spawn}
		p.calls[key] = call
	}
	p.mu.Unlock()
	return call.do(ctx)
}

// reply is one server's answer, or the error from asking it.
type reply struct {
	answer
	server raft.Server
	err    error
}

// askAll asks all the given servers except this one, and yields one reply for each in the order of arrival. If a server
// with a different ID answers at the address, the reply has the error ErrUnreachable.
func (p *peers) askAll(ctx context.Context, servers []raft.Server, question byte) iter.Seq[reply] {
	return func(yield func(reply) bool) {
		replies := make(chan reply, len(servers))
		asked := 0
		for _, s := range servers {
			if s.ID == p.self.id {
				continue
			}
			asked++
			started := p.life.spawn(func() {
				a, err := p.ask(ctx, string(s.Address), question)
				if err == nil && a.ID != string(s.ID) {
					err = ErrUnreachable
				}
				replies <- reply{a, s, err}
			})
			if !started {
				replies <- reply{server: s, err: ErrClosed}
			}
		}
		for range asked {
			if !yield(<-replies) {
				return
			}
		}
	}
}

// questionConn is a connection for asking one server one question repeatedly. It is used by one goroutine at a time.
type questionConn struct {
	peers *peers
	key   peerKey
	conn  net.Conn // nil if there is none
	dec   *json.Decoder
}

// ask asks the question. If a reused connection turns out to be dead, it tries once more on a new one. If the other
// server reports an error, ask returns it along with the answer.
func (q *questionConn) ask() (answer, error) {
	reused := q.conn != nil
	a, err := q.roundTrip()
	if err != nil && reused && !isTimeout(err) {
		a, err = q.roundTrip()
	}
	if err != nil {
		return a, err
	}
	q.peers.noteDisk(a)
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	if q.key.question == askIndex {
		if a.Lineage != q.peers.self.currentLineage() {
			return answer{}, ErrLeftBehind // an index from another lineage means nothing in this server's log
		}
		q.peers.learnCommit(a)
	}
	return a, nil
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// roundTrip connects if necessary, sends the question and reads the answer. After an error it closes the connection, so
// the next call dials again.
func (q *questionConn) roundTrip() (answer, error) {
	if q.conn == nil {
		conn, err := q.peers.mux.dial(q.key.address, []byte{protocolQuestion}, messageTimeout)
		if err != nil {
			return answer{}, err
		}
		q.conn = conn
		q.dec = json.NewDecoder(conn)
	}

	// Interrupt the exchange if this server closes, because Close waits for this goroutine. Closing only fails if the
	// connection is closed already.
	conn := q.conn
	stop := context.AfterFunc(q.peers.life.ctx, func() { _ = conn.Close() })
	defer stop()

	a, err := q.exchange()
	if err != nil {
		_ = conn.Close() // the first error is the one to report
		q.conn = nil
	}
	return a, err
}

func (q *questionConn) exchange() (answer, error) {
	if err := q.conn.SetDeadline(time.Now().Add(messageTimeout)); err != nil {
		return answer{}, err
	}
	if _, err := q.conn.Write([]byte{q.key.question}); err != nil {
		return answer{}, err
	}
	var a answer
	err := q.dec.Decode(&a)
	return a, err
}

// learnCommit passes the commit index that the leader has just confirmed to raft, so that a read need not wait for the
// leader's next message. This is safe because the leader could have sent the same message: it has the leader's term, and
// refers to a committed entry in the leader's log.
func (p *peers) learnCommit(a answer) {
	if a.CommitTerm == 0 || a.Commit <= p.raft.CommitIndex() || a.Commit > p.raft.LastIndex() {
		return
	}
	p.trans.in.inject(&raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(a.ID),
			Addr:            []byte(a.Address),
		},
		Term:              a.Term,
		PrevLogEntry:      a.Commit,
		PrevLogTerm:       a.CommitTerm,
		LeaderCommitIndex: a.Commit,
	})
}
