package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
)

// exchangeInterval is how often a server asks the other members for their timeouts.
const exchangeInterval = time.Second

// timersReport is the answer to askTimers.
type timersReport struct {
	// CalmIn is how long the cluster must stay calm until the server's timeouts are at their floor.
	CalmIn time.Duration `json:"calmIn"`
	Uptime time.Duration `json:"uptime"`
	// Leaderless is true if the server neither leads nor follows a leader.
	Leaderless bool `json:"leaderless"`
}

// timersExchange keeps the timeouts of all servers equal.
type timersExchange struct {
	members *membership
	timers  *timers
	started time.Time
}

// adaptTimers creates and starts the parts that adapt the timeouts. It is called before the first question is answered. If
// it fails, it has started nothing.
func adaptTimers(s *Server, questions *answerer) error {
	if err := s.cfg.timers.attach(s.engine.raft); err != nil {
		return err
	}
	questions.exchange = &timersExchange{members: s.members, timers: s.cfg.timers, started: time.Now()}
	s.elections = &electionMeter{members: s.members, timers: s.cfg.timers}
	s.life.spawn(questions.exchange.loop)
	s.life.spawn(s.elections.loop)
	silences := &silenceMeter{members: s.members, timers: s.cfg.timers}
	s.life.spawn(silences.loop)
	return nil
}

func (e *timersExchange) report() timersReport {
	return timersReport{CalmIn: e.timers.calmIn(), Uptime: time.Since(e.started), Leaderless: e.members.leadership.leaderless()}
}

// loop runs until the server closes. Rounds overlap, so a dead member does not delay the others' reports.
func (e *timersExchange) loop() {
	life := e.members.life
	for {
		e.timers.shrink()
		if servers := e.members.servers(); len(servers) > 1 {
			life.spawn(func() { e.learn(servers) })
		}
		if !sleep.UntilBeat(life.ctx, exchangeInterval) {
			return
		}
	}
}

// learn adopts the highest timeouts among the members. It counts their remaining time from when it asked. Counting from the
// answer would add the round trip each time, so two servers could prolong each other's timeouts forever.
func (e *timersExchange) learn(servers []raft.Server) {
	ctx, cancel := context.WithTimeout(e.members.life.ctx, messageTimeout)
	defer cancel()
	asked := time.Now()
	for r := range e.members.peers.askAll(ctx, servers, askTimers) {
		// A member that does not answer is skipped, and is asked again in a later round.
		if r.err == nil && r.Timers != nil {
			e.timers.extend(asked.Add(r.Timers.CalmIn), nameOf(r.server.ID)+" has raised them")
		}
	}
}

// majorityReports reports whether this server and the voters whose reports match are a majority of the voters. A voter that
// does not answer counts as not matching.
func (p *peers) majorityReports(ctx context.Context, voters []raft.Server, matches func(timersReport) bool) bool {
	count := 1
	for r := range p.askAll(ctx, voters, askTimers) {
		if r.err == nil && r.Timers != nil && matches(*r.Timers) {
			count++
			if count >= quorum(len(voters)) {
				return true
			}
		}
	}
	return false
}
