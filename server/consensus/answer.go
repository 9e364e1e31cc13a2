package consensus

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"time"
)

// answerer answers the questions of other servers. See ask.go for the questions.
type answerer struct {
	cfg      Config
	self     *serverID
	reads    *reads
	detector *leaderFailureDetector
	exchange *timersExchange
	space    *diskSpace
}

// serve answers on one connection until it ends.
func (a *answerer) serve(conn net.Conn) {
	enc := json.NewEncoder(conn)
	for {
		// Any error means that the connection is broken or closed. Nothing is logged, because the peer sees the failure too.
		var question [1]byte
		if _, err := io.ReadFull(conn, question[:]); err != nil {
			return
		}
		reply := a.answer(question[0])
		if err := conn.SetWriteDeadline(time.Now().Add(messageTimeout)); err != nil {
			return
		}
		if err := enc.Encode(reply); err != nil {
			return
		}
	}
}

func (a *answerer) answer(question byte) answer {
	// The term is persisted before a vote is given in it, so it is never older than this server's last vote.
	reply := answer{
		ID:      string(a.self.id),
		Address: a.cfg.Address,
		Cluster: a.cfg.Cluster,
		Lineage: a.self.currentLineage(),
		Term:    a.reads.raft.CurrentTerm(),
		Last:    a.reads.raft.LastIndex(),
		Disk:    a.space.own().Pressure,
	}
	switch question {
	case askState: // the common fields are the whole answer
	case askDigest:
		view := a.reads.store.View()
		reply.Index = view.Index()
		reply.Digest = view.Digest()
	case askHealth:
		h := a.reads.members.ownHealth(a.reads.store)
		reply.Health = &h
	case askLost:
		reply.Lost = string(a.detector.lostLeader())
	case askTimers:
		reply.Timers = new(a.exchange.report())
	case askIndex:
		ctx, cancel := a.reads.life.bounded(context.Background())
		defer cancel()
		c, err := a.reads.confirm.do(ctx)
		if err != nil {
			// The asking server checks Error first, and ignores the fields below if it is set.
			reply.Error = err.Error()
		}
		reply.Term = c.Term
		reply.Index = c.Index
		reply.Commit = c.Commit
		reply.CommitTerm = c.CommitTerm
	default:
		reply.Error = "unknown question"
	}
	return reply
}
