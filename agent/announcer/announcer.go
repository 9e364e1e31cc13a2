package announcer

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/grace"
)

const (
	// Ticks vary by tickJitter, so that two nodes do not keep acting at the same moment.
	tickInterval = 150 * time.Millisecond
	tickJitter   = 20 * time.Millisecond
	// refreshInterval is the minimum time between two checks of an address's route and rank.
	refreshInterval = 5 * time.Second
)

// Config connects an Announcer to its agent.
type Config struct {
	Node string
	// Own returns this agent's Node or nil, and Nodes returns all Nodes.
	Own   func() *corev1.Node
	Nodes func() []*corev1.Node
	// Check returns an error unless a server that has a leader responds.
	Check func(context.Context) error
	// Restarting reports whether a new agent is about to replace this one. It is called when Run stops.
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
	speakers  speakers
	pacers    map[bool]*pacer // by Link.IPv6; links may be VLANs on one port of a switch
	grace     grace.Period
	// agentState returns what is known about the agent's process on the node at an address.
	agentState func(now time.Time, node netip.Addr) grace.State
	nodeIP     netip.Addr
	lastActive time.Time        // when Run last handled a tick or a message
	placed     chan []placement // nil unless place is running
}

// address is one address of a Service, or of several Services that share it.
type address struct {
	services    map[types.NamespacedName]servicefeed.Entry
	candidates  candidates
	nextRefresh time.Time    // when to check the route and rank again
	lastFailure string       // the error that was last reported
	held        bool         // whether this node held the address at the last tick
	rival       neighbor.MAC // the other machine that answered for the address, as of the last tick

	election *election // nil while the node cannot announce the address
	link     neighbor.Link
	group    io.Closer      // membership of the IPv6 multicast group; nil for IPv4
	front    []neighbor.MAC // the other candidates in the front ranks
}

// New returns an Announcer without addresses.
func New(cfg Config, log *slog.Logger) *Announcer {
	agents := &grace.Processes{Ports: func() []netip.AddrPort { return gossipPorts(cfg.Nodes()) }}
	opens := time.Now().Add(time.Second)
	return &Announcer{
		cfg:        cfg,
		log:        log,
		updates:    make(chan []servicefeed.Entry),
		byService:  map[types.NamespacedName][]netip.Addr{},
		addresses:  map[netip.Addr]*address{},
		sockets:    sockets{open: map[neighbor.Link]*socket{}, inbox: make(chan received, 64)},
		contact:    contact{check: cfg.Check},
		speakers:   speakers{},
		pacers:     map[bool]*pacer{false: {opens: opens}, true: {opens: opens}},
		agentState: agents.State,
	}
}

// Update passes changed Services to Run.
func (a *Announcer) Update(ctx context.Context, changed []servicefeed.Entry) {
	select {
	case a.updates <- changed:
	case <-ctx.Done():
	}
}

// Run takes part in the elections until ctx is canceled, and then hands its addresses to other nodes or to the next
// agent.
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

// update adds and removes the addresses of a changed Service.
func (a *Announcer) update(entry servicefeed.Entry) {
	var announced []netip.Addr
	if entry.Service != nil {
		announced = loadbalancer.Announced(entry.Service)
	}
	for _, ip := range a.byService[entry.Name] {
		ad := a.addresses[ip]
		delete(ad.services, entry.Name)
		if len(ad.services) > 0 {
			ad.merge(ip)
		} else if !slices.Contains(announced, ip) {
			a.leave(ad)
			delete(a.addresses, ip)
		}
	}
	a.byService[entry.Name] = announced
	if len(announced) == 0 {
		delete(a.byService, entry.Name)
	}
	for _, ip := range announced {
		if a.addresses[ip] == nil {
			a.addresses[ip] = &address{services: map[types.NamespacedName]servicefeed.Entry{}}
		}
		a.addresses[ip].services[entry.Name] = entry
		a.addresses[ip].merge(ip)
	}
}

// merge recomputes the candidates after a change of the address's Services, and makes a refresh due.
func (ad *address) merge(ip netip.Addr) {
	ad.candidates = candidatesOf(ip, slices.Collect(maps.Values(ad.services))...)
	ad.nextRefresh = time.Time{}
}

// record queues an event for each Service of the address.
func (a *Announcer) record(ad *address, kind, reason, message string) {
	for name, entry := range ad.services {
		a.cfg.Record(corev1.ObjectReference{APIVersion: "v1", Kind: "Service", Namespace: name.Namespace, Name: name.Name, UID: entry.Service.UID},
			kind, reason, message)
	}
}

// noticeStall detects that this agent has not run for a while. Call it before handling any message or tick, because
// another node may have taken an address over during the stall.
func (a *Announcer) noticeStall(now time.Time) {
	stall := now.Sub(a.lastActive)
	if stall > (takeAfter-1)*tickInterval {
		for _, ad := range a.addresses {
			if ad.election == nil {
				continue
			}
			ad.election.doubtTicks = doubtFor
			a.contact.failed = now // the holder may share this machine's stall
			if ad.election.holds {
				a.grace.Stalled(now, stall)
			}
		}
	}
	a.lastActive = now
}

func (a *Announcer) receive(r received, now time.Time) {
	a.noticeStall(now)
	m := r.message
	ad := a.addresses[m.Target]
	if ad == nil || ad.election == nil || ad.link != r.link {
		return
	}
	switch {
	case m.Kind == neighbor.Reply && !m.Frame:
		ad.election.conflict.Answered(m.Peer)
	case m.Kind == neighbor.Announcement && m.Frame && ad.election.settled > 0:
		a.grace.Overtaken(now)
	}
	a.grace.Adopt(now, m.Grace)
	if a.speakers.admit(now, m) {
		ad.election.receive(m)
	}
}

func (a *Announcer) tick(ctx context.Context, now time.Time) {
	a.placeDue(now)
	own := a.cfg.Own()
	a.noticeStall(now)
	a.speakers.expire(now)
	a.nodeIP = nodeAddress(own)

	families := map[bool][]*election{}
	extra := a.grace.Extra(now)
	needsServerCheck := false
	for ip, ad := range a.addresses {
		e := ad.election
		if e == nil {
			continue
		}
		a.report(ip, ad, extra)
		holder, speaks := a.speakers[e.holder]
		e.eligible = ad.candidates.include(own)
		e.speaks = speaks && !e.holds
		e.extra = 0
		holderIsSilent := e.speaks && !e.resigned && e.unanswered >= takeAfter/2
		if extra > 0 && holderIsSilent && a.agentState(now, holder.node) != grace.Exited {
			e.extra = int(extra / tickInterval)
		}
		if e.holds || (e.eligible && e.rank < frontRanks) {
			needsServerCheck = true
		}
		families[ad.link.IPv6] = append(families[ad.link.IPv6], e)
	}

	connection := a.contact.poll(ctx, now, needsServerCheck, extra)
	for ipv6, elections := range families {
		tickAll(elections, connection)
		a.pacers[ipv6].flush(now, elections)
	}
}

// report logs and records the changes of an address since the last tick.
func (a *Announcer) report(ip netip.Addr, ad *address, extra time.Duration) {
	e := ad.election
	if e.holds && !ad.held {
		a.log.Info("this node is announcing a load balancer address", "address", ip)
		a.record(ad, corev1.EventTypeNormal, "Announced", fmt.Sprintf("Node %s announces %s", a.cfg.Node, ip))
	} else if ad.held && !e.holds {
		a.log.Info("another machine has taken over a load balancer address", "address", ip, "mac", e.holder.String(), "extraTime", extra)
	}
	rival := e.conflict.Rival()
	if rival != ad.rival && rival != (neighbor.MAC{}) {
		a.log.Warn("another machine is also answering for a load balancer address", "address", ip, "mac", rival.String())
		message := fmt.Sprintf("Node %s announces %s, but another machine (MAC %s) is also answering for it. "+
			"Remove the address from that machine or from the range. "+
			"If that machine is a node, allow EtherType 0x88b5 on your switches.", a.cfg.Node, ip, rival)
		a.record(ad, corev1.EventTypeWarning, "AddressConflict", message)
	}
	ad.held = e.holds
	ad.rival = rival
}

// placeDue starts a background check of the route and rank of each address that is due, so that the elections follow
// changes to the node's interfaces and to the other nodes. Only one check runs at a time.
func (a *Announcer) placeDue(now time.Time) {
	var due []candidates
	for _, ad := range a.addresses {
		if a.placed == nil && now.After(ad.nextRefresh) {
			due = append(due, ad.candidates)
			ad.nextRefresh = now.Add(refreshInterval + rand.N(refreshInterval))
		}
	}
	if len(due) > 0 {
		placed := make(chan []placement, 1)
		a.placed = placed
		go func() { placed <- place(due, a.cfg.Node, a.cfg.Nodes()) }()
	}
}

// refresh applies a result of place. It joins the address's election if necessary, and reports a failure once.
func (a *Announcer) refresh(p placement) {
	ip := p.address
	ad := a.addresses[p.address]
	// p.err is the error of the route lookup in place. After any failure, the next placement tries again.
	err := p.err
	if ad == nil {
		return
	}
	if err == nil && (ad.election == nil || p.link != ad.link) {
		a.leave(ad)
		// If enter fails, the node stays out of the election.
		err = a.enter(ip, ad, p.link)
	}
	switch {
	case err == nil:
		ad.election.source = p.source
		ad.election.rank = p.rank
		ad.front = p.front
		ad.lastFailure = ""
	case err.Error() != ad.lastFailure && p.rank < frontRanks:
		ad.lastFailure = err.Error()
		a.log.Warn("this node cannot announce a load balancer address", "address", ip, "error", err)
		a.record(ad, corev1.EventTypeWarning, "CannotAnnounce",
			fmt.Sprintf("Node %s cannot announce %s: %v. Use an address range on an Ethernet network that the nodes are attached to.", a.cfg.Node, ip, err))
	}
}

// enter joins the election of the address on a link. If it fails, it holds no socket.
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
	ad.link = link
	ad.election = &election{
		address: ip,
		self:    link.MAC,
		send:    func(m neighbor.Message) { a.send(conn.Send, ad, m) },
	}
	return nil
}

// send fills in the sender's fields and transmits the message. A frame for all nodes is also sent by unicast to the
// candidates in the front ranks.
func (a *Announcer) send(transmit func(neighbor.Message, ...neighbor.MAC) error, ad *address, m neighbor.Message) {
	var also []neighbor.MAC
	m.Sender = a.nodeIP
	m.Grace = a.grace.Extra(time.Now())
	if m.Multicast {
		also = ad.front
	}
	_ = transmit(m, also...) // the election tolerates lost packets
}

// leave withdraws from the address's election, and resigns if this node holds the address.
func (a *Announcer) leave(ad *address) {
	if ad.election == nil {
		return
	}
	if ad.election.holds {
		ad.election.resign()
	}
	a.pacers[ad.link.IPv6].flush(time.Now(), []*election{ad.election})
	if ad.group != nil {
		_ = ad.group.Close() // nothing was written
	}
	a.sockets.release(ad.link)
	ad.election = nil
	ad.group = nil
	ad.held = false
}
