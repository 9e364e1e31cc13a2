package announcer

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/loadbalancer"
	"github.com/holt-project/holt/internal/neighbor"
	"github.com/holt-project/holt/internal/servicefeed"
)

const (
	// Ticks vary by tickJitter, so that two nodes do not keep acting at the same moment.
	tickInterval, tickJitter = 150 * time.Millisecond, 20 * time.Millisecond
	// refreshInterval is the least time between two looks at an address's route and rank.
	refreshInterval = 5 * time.Second
)

// Config connects an Announcer to its agent.
type Config struct {
	Node string
	// Own returns this agent's Node or nil, and Nodes returns all Nodes.
	Own   func() *corev1.Node
	Nodes func() []*corev1.Node
	// Check fails unless a server with a leader answers.
	Check func(context.Context) error
	// Restarting reports at the end of Run whether the next agent follows at once.
	Restarting func() bool
	// Record queues an event.
	Record func(about corev1.ObjectReference, kind, reason, message string)
}

// Announcer competes for the addresses of all load balancers.
type Announcer struct {
	cfg     Config
	log     *slog.Logger
	updates chan []servicefeed.Entry

	byService map[types.NamespacedName][]netip.Addr
	addresses map[netip.Addr]*address
	sockets   sockets
	contact   contact
	awake     time.Time
	placed    chan []placement // nil unless place is running
}

// address is one address of a Service.
type address struct {
	service    corev1.ObjectReference
	candidates candidates
	refresh    time.Time
	failure    string // the last that was reported
	held       bool   // at the last tick

	election *election // nil while the node cannot announce the address
	link     neighbor.Link
	group    io.Closer // nil for IPv4
}

// New returns an Announcer without addresses.
func New(cfg Config, log *slog.Logger) *Announcer {
	return &Announcer{cfg: cfg, log: log, updates: make(chan []servicefeed.Entry), contact: contact{check: cfg.Check},
		byService: map[types.NamespacedName][]netip.Addr{}, addresses: map[netip.Addr]*address{},
		sockets: sockets{open: map[neighbor.Link]*socket{}, inbox: make(chan received, 64)}}
}

// Update passes changed Services to Run.
func (a *Announcer) Update(ctx context.Context, changed []servicefeed.Entry) {
	select {
	case a.updates <- changed:
	case <-ctx.Done():
	}
}

// Run works until ctx ends, and then hands its addresses to other nodes or to the next agent.
func (a *Announcer) Run(ctx context.Context) {
	var tick <-chan time.Time
	for ctx.Err() == nil {
		select {
		case changed := <-a.updates:
			for _, entry := range changed {
				a.update(entry)
			}
		case r := <-a.sockets.inbox:
			a.receive(r, time.Now())
		case placements := <-a.placed:
			a.placed = nil
			for _, p := range placements {
				a.refresh(p)
			}
		case <-tick:
			tick = nil
			a.tick(ctx, time.Now())
		case <-ctx.Done():
		}
		if tick == nil && len(a.addresses) > 0 {
			tick = time.After(tickInterval + rand.N(tickJitter))
		}
	}
	restarting := a.cfg.Restarting()
	for _, ad := range a.addresses {
		if restarting && ad.election != nil && ad.election.holds {
			ad.election.pause()
		}
		a.leave(ad)
	}
	a.sockets.readers.Wait()
	a.contact.wait()
	if a.placed != nil {
		<-a.placed
	}
}

func (a *Announcer) update(entry servicefeed.Entry) {
	var wanted []netip.Addr
	if entry.Service != nil {
		wanted = loadbalancer.Announced(entry.Service)
	}
	for _, ip := range a.byService[entry.Name] {
		ad := a.addresses[ip] // it may have passed to another Service in the same batch
		if ad != nil && ad.service.Namespace == entry.Name.Namespace && ad.service.Name == entry.Name.Name && !slices.Contains(wanted, ip) {
			a.leave(ad)
			delete(a.addresses, ip)
		}
	}
	if len(wanted) == 0 {
		delete(a.byService, entry.Name)
		return
	}
	a.byService[entry.Name] = wanted
	for _, ip := range wanted {
		if a.addresses[ip] == nil {
			a.addresses[ip] = &address{}
		}
		ad, s := a.addresses[ip], entry.Service
		ad.service = corev1.ObjectReference{APIVersion: "v1", Kind: "Service", Namespace: s.Namespace, Name: s.Name, UID: s.UID}
		ad.candidates, ad.refresh = candidatesOf(entry, ip), time.Time{}
	}
}

// noticeStall must precede each message and tick, because another node may have taken over during a stall.
func (a *Announcer) noticeStall(now time.Time) {
	if now.Sub(a.awake) > (takeAfter-1)*tickInterval {
		for _, ad := range a.addresses {
			if ad.election != nil {
				ad.election.doubts = doubtFor
				a.contact.failed = now // the holder may share this machine's stall
			}
		}
	}
	a.awake = now
}

func (a *Announcer) receive(r received, now time.Time) {
	a.noticeStall(now)
	if ad := a.addresses[r.message.Target]; ad != nil && ad.election != nil && ad.link == r.link {
		ad.election.receive(r.message)
	}
}

func (a *Announcer) tick(ctx context.Context, now time.Time) {
	a.placeDue(now)
	own := a.cfg.Own()
	a.noticeStall(now)
	var elections []*election
	inFront := false
	for ip, ad := range a.addresses {
		e := ad.election
		if e == nil {
			continue
		}
		if e.holds && !ad.held {
			a.log.Info("this node announces the address of a load balancer", "address", ip)
			a.cfg.Record(ad.service, corev1.EventTypeNormal, "Announced", fmt.Sprintf("Node %s announces %s", a.cfg.Node, ip))
		} else if ad.held && !e.holds {
			a.log.Info("another machine announces the address of a load balancer", "address", ip, "mac", e.holder.String())
		}
		ad.held, e.eligible = e.holds, ad.candidates.include(own)
		inFront = inFront || e.holds || e.eligible && e.rank < frontRanks
		elections = append(elections, e)
	}
	tickAll(elections, a.contact.poll(ctx, now, inFront))
}

// placeDue starts to follow changes of the node's interfaces and of the other nodes.
func (a *Announcer) placeDue(now time.Time) {
	var due []candidates
	for _, ad := range a.addresses {
		if a.placed == nil && now.After(ad.refresh) {
			due, ad.refresh = append(due, ad.candidates), now.Add(refreshInterval+rand.N(refreshInterval))
		}
	}
	if len(due) > 0 {
		placed := make(chan []placement, 1)
		a.placed = placed
		go func() { placed <- place(due, a.cfg.Node, a.cfg.Nodes()) }()
	}
}

func (a *Announcer) refresh(p placement) {
	ip, ad, err := p.address, a.addresses[p.address], p.err
	if ad == nil {
		return
	}
	if err == nil && (ad.election == nil || p.link != ad.link) {
		a.leave(ad)
		err = a.enter(ip, ad, p.link)
	}
	switch {
	case err == nil:
		ad.election.source, ad.election.rank, ad.failure = p.source, p.rank, ""
	case err.Error() != ad.failure && p.rank < frontRanks:
		ad.failure = err.Error()
		a.log.Warn("this node cannot announce the address of a load balancer", "address", ip, "error", err)
		a.cfg.Record(ad.service, corev1.EventTypeWarning, "CannotAnnounce",
			fmt.Sprintf("Node %s cannot announce %s: %v. Use a range in an Ethernet network of the nodes.", a.cfg.Node, ip, err))
	}
}

// enter joins the election of the address on a link.
func (a *Announcer) enter(ip netip.Addr, ad *address, link neighbor.Link) error {
	conn, err := a.sockets.acquire(link)
	if err != nil {
		return err
	}
	if link.IPv6 {
		if ad.group, err = link.Join(ip); err != nil {
			a.sockets.release(link)
			return err
		}
	}
	ad.link, ad.election = link, &election{address: ip, self: link.MAC, send: func(m neighbor.Message) {
		_ = conn.Send(m) // the election tolerates lost packets
	}}
	return nil
}

func (a *Announcer) leave(ad *address) {
	if ad.election == nil {
		return
	}
	if ad.election.holds {
		ad.election.resign()
	}
	if ad.group != nil {
		_ = ad.group.Close() // nothing was written
	}
	a.sockets.release(ad.link)
	ad.election, ad.group, ad.held = nil, nil, false
}
