package simulate

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/consensus/disk"
)

// process is one run of a server, from its start to its exit.
type process struct {
	server *server
	host   *host
	store  *fsm.Store
	dead   chan struct{} // closed by kill; whatever the process does afterwards is ignored
	opened chan struct{} // closed when member is set, or will never be

	stopping atomic.Bool // a graceful shutdown has begun

	ctx    context.Context // ends when the process does
	end    context.CancelFunc
	member *consensus.Server // nil if it did not start
	wg     sync.WaitGroup    // what runs on member
}

func (p *process) config() consensus.Config {
	s := p.server
	cfg := consensus.Config{
		Name: s.name, Address: s.address, Cluster: "simulated", DataDir: s.dir, Bootstrap: s.first,
		Transport: p.host, Storage: s.platter.mount(p.dead).storage, Timing: s.cluster.timing,
		Bytes: bounds, SnapshotInterval: snapshotInterval,
		Log: slog.New(slog.DiscardHandler), Fatal: p.fatal,
	}
	if s.counts {
		cfg.SnapshotThreshold = 20
		cfg.SnapshotTrailing = 8
	}
	return cfg
}

// open starts the server, and everything that watches it.
func (p *process) open() {
	defer close(p.opened)
	member, err := consensus.Open(p.config(), p.store)
	if err != nil {
		if !p.isDead() {
			p.history().violation("%s does not start: %v", p.server.name, err)
		}
		return
	}
	p.member = member
	p.wg.Go(p.follow)
	p.wg.Go(func() { member.Lead(p.ctx, p.lead) })
}

func (p *process) history() *history { return p.server.cluster.history }

func (p *process) isDead() bool {
	select {
	case <-p.dead:
		return true
	default:
		return false
	}
}

// fatal implements consensus.Config.Fatal by crashing the process. Any reason other than a disk fault is a violation.
func (p *process) fatal(err error) {
	if p.isDead() {
		return
	}
	if !errors.Is(err, errDisk) && !errors.Is(err, disk.ErrWriteTimeout) {
		p.history().violation("%s ends its process: %v", p.server.name, err)
	}
	p.server.cluster.happened("end of a process", p.server.name+": "+err.Error())
	p.server.crash(p, false)
}

// kill stops the process at once.
func (p *process) kill(powerCut bool) {
	close(p.dead)
	p.host.die(powerCut)
	p.server.platter.settle(powerCut)
	p.end()
}

// close stops the process's remaining goroutines. If it was not killed, it hands leadership over first.
func (p *process) close(ctx context.Context) {
	<-p.opened
	p.end()
	if p.member != nil {
		_ = p.member.Close(ctx) // it may have lost the network, or its disk
	}
	p.wg.Wait()
}

// follow checks the state after each change.
func (p *process) follow() {
	var index uint64
	for {
		if err := p.store.WaitApplied(p.ctx, index+1); err != nil {
			return
		}
		view := p.store.View()
		index = max(index, view.Index())
		p.observe(view)
	}
}

// observe checks the state that the server shows against the model.
func (p *process) observe(view fsm.View) {
	if view.Index() == 0 {
		return
	}
	at, ok := p.server.platter.committed(view.Index())
	if ok && !p.isDead() {
		p.history().applied(p.server.name, view, at)
	}
}

// committed returns the name of the applied entry at index or, if a snapshot covers it, of the snapshot's last entry.
func (p *platter) committed(index uint64) (entryName, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.snapshots); n > 0 && p.snapshots[n-1].meta.Index >= index {
		return entryName{p.snapshots[n-1].meta.Index, p.snapshots[n-1].meta.Term}, true
	}
	if l := p.now.get(index); l != nil {
		return entryName{l.Index, l.Term}, true
	}
	return entryName{}, false
}

// lead is what a server does as the leader.
func (p *process) lead(ctx context.Context) {
	term := p.member.Status().Term
	view := p.store.View()
	if !p.isDead() {
		p.observe(view)
		p.history().serves(p.server.name, term, view)
	}
	p.member.Group().RunAutopilot(ctx, consensus.Policy{})
}

// status returns the server's status, and records in the history if it leads.
func (p *process) status() (s consensus.Status) {
	before := p.member.Status()
	s = p.member.Status()
	if before.Role == "leader" && before.Term == s.Term && !p.isDead() {
		p.history().leads(p.server.name, s.Term)
	}
	return s
}
