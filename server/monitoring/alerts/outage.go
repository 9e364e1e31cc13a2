package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
)

const (
	// pathOutage returns a standing. Only servers call it.
	pathOutage = holtapi.PathAlerts + "/outage"

	// decideAfter is how long a server is without a leader before it decides whether to report that. It is a candidate from
	// the start, so of two servers that decide at the same time, each sees the other as one.
	decideAfter = 35 * time.Second
)

// standing is a server's part in choosing the one that reports a lost quorum.
type standing struct {
	Name      string `json:"name"`
	HasLeader bool   `json:"hasLeader"`
	// Candidate means that the server knows the receivers, and so could report an outage.
	Candidate bool `json:"candidate"`
	// Claimed means that the server is reporting the outage, or has reported it and not yet its end.
	Claimed bool `json:"claimed"`
	// Revision is that of the server's copy of the settings.
	Revision uint64 `json:"revision"`
	// Reported has the ledgers of the receivers that have heard of the outage from this server, but not of its end.
	Reported map[string]triage.Ledger `json:"reported,omitempty"`
	// QuorumFor is how long the server has had a quorum without an outage. As a duration, it does not depend on the clocks.
	QuorumFor time.Duration `json:"quorumFor,omitempty"`
}

// quorumRun is a series of checks at which this server had a quorum. A gap of maxGap ends it, because an outage could hide there.
type quorumRun struct{ first, last time.Time }

func (r *quorumRun) confirm(now time.Time, maxGap time.Duration) {
	if now.Sub(r.last) >= maxGap {
		r.first = now
	}
	r.last = now
}

// length returns zero if the run has ended.
func (r *quorumRun) length(now time.Time, maxGap time.Duration) time.Duration {
	if now.Sub(r.last) >= maxGap {
		return 0
	}
	return now.Sub(r.first)
}

// shouldClaim reports whether self is the one to report the outage: the candidate with the newest settings, and then with the
// first name, unless it has the claim already. If another server has a leader, the cluster works, and that leader reports this server.
func shouldClaim(self standing, others []standing) bool {
	for _, other := range others {
		precedes := cmp.Or(cmp.Compare(self.Revision, other.Revision), strings.Compare(other.Name, self.Name)) < 0
		isRival := other.Claimed || other.Candidate && precedes
		if other.HasLeader || isRival && !self.Claimed {
			return false
		}
	}
	return true
}

// leaderlessFor returns zero while this server has a leader, and during an ordinary election.
func (s *Service) leaderlessFor() time.Duration {
	if outage, ok := errors.AsType[*consensus.OutageError](s.cfg.Raft.Outage()); ok {
		return outage.Duration
	}
	return 0
}

func (s *Service) ownStanding() standing {
	current, _ := readSettings(s.cfg.Store.View())
	leader, _, _ := s.cfg.Raft.Leader()
	own := standing{Name: s.cfg.Name, HasLeader: leader != "", Revision: current.revision}
	if s.cfg.Off || len(current.Receivers) == 0 {
		return own
	}
	own.Candidate = true
	s.mu.Lock()
	defer s.mu.Unlock()
	own.QuorumFor = s.quorumRun.length(time.Now(), s.cfg.Speedup.Of(decideAfter))
	own.Reported = map[string]triage.Ledger{}
	for id, c := range s.outageCouriers {
		if c.watch.Ledger.Open() > 0 {
			own.Reported[id] = c.watch.Ledger
		}
	}
	own.Claimed = s.claimsOutage || len(own.Reported) > 0
	return own
}

// checkQuorum reports a lost quorum if that falls to this server, and later its end.
func (s *Service) checkQuorum(ctx context.Context, current *settings) {
	own := s.ownStanding()
	hasQuorum := own.HasLeader && s.hasQuorum(ctx)
	leaderless := s.leaderlessFor()
	s.mu.Lock()
	hasReported := len(s.outageCouriers) > 0
	hasMissed := false
	for _, c := range s.outageCouriers {
		if _, ok := c.watch.Missed(holtapi.QuorumAlertID); ok {
			hasMissed = true
		}
	}
	if hasQuorum {
		s.quorumRun.confirm(time.Now(), s.cfg.Speedup.Of(decideAfter))
	}
	if own.HasLeader {
		clear(s.reportedByOthers)
	}
	s.mu.Unlock()

	switch {
	case leaderless >= s.cfg.Speedup.Of(decideAfter):
		// Describe the outage first. If the network returned between the two steps, the other order would find that the
		// servers are reachable, but not that they have a leader.
		outage := s.quorumProblem(ctx, leaderless)
		others := s.askOthers(ctx)
		s.noteReportsOf(others)
		if shouldClaim(own, others) {
			s.observeQuorum(ctx, current, outage)
			return
		}
	case hasReported && hasQuorum:
		if len(own.Reported) > 0 || hasMissed {
			others := s.askOthers(ctx)
			s.leaveEndTo(others)
			s.dropDisprovedOutage(others, time.Now())
		}
		s.observeQuorum(ctx, current)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.outageCouriers {
		c.watch.Interrupt()
	}
}

// noteReportsOf remembers what the others have sent, so that this server does not repeat it if it has to take over.
func (s *Service) noteReportsOf(others []standing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range others {
		if len(s.reportedByOthers) == 0 && len(other.Reported) > 0 {
			s.cfg.Log.Info("another server has reported the lost quorum", "server", other.Name)
		}
		maps.Copy(s.reportedByOthers, other.Reported)
	}
}

// leaveEndTo forgets the outage where a server with an earlier name will report its end too. That happens after a takeover,
// and after a partition in which no side had a quorum.
func (s *Service) leaveEndTo(others []standing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range others {
		for id := range other.Reported {
			if c := s.outageCouriers[id]; c != nil && !c.busy && other.Name < s.cfg.Name {
				c.watch = triage.NewWatch(nil, s.cfg.Speedup)
				c.unsaved = true
			}
		}
	}
}

// dropDisprovedOutage forgets an undelivered outage if another server has had a quorum all along. This server was then only cut
// off, which the leader has reported. Its failed deliveries then say nothing about the receiver either.
func (s *Service) dropDisprovedOutage(others []standing, now time.Time) {
	var longestQuorum time.Duration
	for _, other := range others {
		longestQuorum = max(longestQuorum, other.QuorumFor)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, c := range s.outageCouriers {
		if outage, ok := c.watch.Missed(holtapi.QuorumAlertID); ok && longestQuorum >= now.Sub(outage.Since) {
			c.watch.ForgetMissed(holtapi.QuorumAlertID)
			delete(s.failures, id)
		}
	}
}

// observeQuorum passes the problem of the outage, or its absence, to the receivers.
func (s *Service) observeQuorum(ctx context.Context, current *settings, problems ...holtapi.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claimsOutage = len(problems) > 0
	maps.DeleteFunc(s.outageCouriers, func(id string, _ *courier) bool { return !current.has(id) })
	now := time.Now()
	for _, r := range current.Receivers {
		if s.outageCouriers[r.ID] == nil && s.claimsOutage {
			s.outageCouriers[r.ID] = s.newOutageCourier(nil)
		}
		c := s.outageCouriers[r.ID]
		if c == nil {
			continue
		}
		if !c.busy {
			c.receiver = r // loadOutage could not know it
		}
		if reported := s.reportedByOthers[r.ID]; reported != nil && !c.busy && c.watch.Ledger.Open() == 0 {
			c.watch.Ledger = reported
			c.unsaved = true
		}
		c.watch.Observe(triage.Observation{Time: now, Problems: problems, Covers: current.coverage(r, now)})
		s.dispatch(ctx, c, current, newSecretFilter())
		if !c.busy && !s.claimsOutage && c.watch.IsIdle() {
			delete(s.outageCouriers, r.ID)
		}
	}
}

func (s *Service) newOutageCourier(ledger triage.Ledger) *courier {
	save := func(context.Context, *courier) error { return s.saveOutage() }
	return &courier{watch: triage.NewWatch(ledger, s.cfg.Speedup), save: save}
}

func (s *Service) quorumProblem(ctx context.Context, leaderless time.Duration) holtapi.Problem {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	var voters int
	var silent []string
	for _, member := range s.cfg.Raft.Group().Observe(ctx) {
		if member.Voter {
			voters++
		}
		if member.Voter && member.Health == nil {
			silent = append(silent, member.Name)
		}
	}
	slices.Sort(silent)
	p := holtapi.Problem{ID: holtapi.QuorumAlertID, Level: holtapi.LevelDown, Object: "cluster", Since: time.Now().Add(-leaderless),
		Command: "holt status   # on " + s.cfg.Name}
	quorum := voters/2 + 1
	if reachable := voters - len(silent); reachable < quorum {
		p.Reason = fmt.Sprintf("no quorum: %s can reach %d of %d voting servers, but a leader needs %d; not responding: %s",
			s.cfg.Name, reachable, voters, quorum, strings.Join(silent, ", "))
		p.Next = "start or reconnect these servers; if they are running, check the network of " + s.cfg.Name
	} else {
		p.Reason = "no leader: " + s.cfg.Name + " can reach a quorum of the servers, but they have not elected a leader"
		p.Next = "check the servers' logs, and whether their disks or their network are slow"
	}
	return p
}

// askOthers returns the standings of the other servers that answer.
func (s *Service) askOthers(ctx context.Context) []standing {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	members := s.cfg.Raft.Members()
	answers := make([]standing, len(members))
	var wg sync.WaitGroup
	for i, member := range members {
		if member.Name != s.cfg.Name {
			wg.Go(func() { answers[i] = s.ask(ctx, member.Address) })
		}
	}
	wg.Wait()
	return slices.DeleteFunc(answers, func(answer standing) bool { return answer.Name == "" })
}

// ask returns the zero value after any failure.
func (s *Service) ask(ctx context.Context, address string) standing {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+pathOutage, nil)
	if err != nil {
		return standing{}
	}
	resp, err := s.cfg.Peers.RoundTrip(req)
	if err != nil {
		return standing{}
	}
	defer resp.Body.Close()
	var answer standing
	if resp.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(resp.Body, maxRequest)).Decode(&answer) != nil {
		return standing{}
	}
	return answer
}

// saveOutage writes the ledgers of the outage to this server's disk, so that it reports the end even after a restart.
func (s *Service) saveOutage() error {
	s.savingOutage.Lock()
	defer s.savingOutage.Unlock()
	ledgers := map[string]triage.Ledger{}
	s.mu.Lock()
	for id, c := range s.outageCouriers {
		ledgers[id] = c.watch.Ledger
	}
	s.mu.Unlock()
	content, err := json.Marshal(ledgers)
	if err != nil {
		return err
	}
	return datadir.WriteFile(s.cfg.OutageFile, content)
}

func (s *Service) loadOutage() {
	var ledgers map[string]triage.Ledger
	content, err := os.ReadFile(s.cfg.OutageFile)
	if err == nil {
		err = json.Unmarshal(content, &ledgers)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.cfg.Log.Warn("cannot read which outage this server has reported", "file", s.cfg.OutageFile, "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, ledger := range ledgers {
		s.outageCouriers[id] = s.newOutageCourier(ledger)
	}
}
