package replicated

import "github.com/holt-project/holt/agent/volume/drbd"

// pair is a model of DRBD 8.4 on two machines. The exhaustive search and the stand-in engine share it, and the contract tests
// compare it with the kernel. It is a value without pointers, so a copy is a snapshot.
type pair struct {
	d [2]device
	// noFreeze is DRBD without fencing.
	noFreeze bool
}

type device struct {
	drbd.Status
	// The metadata, which outlives the power. ahead says that the generation is newer than the last common one.
	stored                       drbd.Disk
	peerOutdated, ahead, crashed bool
	// has says that the disk has each acknowledged write.
	has bool
	// asks is the question whose answer the kernel would still take.
	asks question
	// promoting says that a Promote waits for the answer.
	promoting bool
}

type question uint8

const (
	none question = iota
	fencePeer
	resyncTarget
)

func (q question) name() drbd.Question {
	return [...]drbd.Question{fencePeer: drbd.FencePeer, resyncTarget: drbd.BeforeResyncTarget}[q]
}

// newPair has the metadata of a new volume.
func newPair() pair {
	return pair{d: [2]device{{stored: drbd.UpToDate, peerOutdated: true, has: true}, {stored: drbd.Outdated, has: true}}}
}

func (p *pair) sides(i int) (own, peer *device) { return &p.d[i], &p.d[1-i] }

// store writes the metadata of the devices that have a disk.
func (p *pair) store() {
	for i := range p.d {
		if x := &p.d[i]; x.Disk != drbd.Diskless {
			x.stored = x.Disk
			x.peerOutdated = x.PeerDisk == drbd.Inconsistent || x.PeerDisk == drbd.Outdated
		}
	}
}

// drop ends the connection on both sides.
func (p *pair) drop() {
	defer p.store()
	for i := range p.d {
		x := &p.d[i]
		if !x.Linked() {
			continue
		}
		x.Connection = drbd.Connecting
		x.PeerPrimary = false
		x.asks = none
		if x.PeerDisk != drbd.Inconsistent && x.PeerDisk != drbd.Outdated {
			x.PeerDisk = drbd.Unknown
		}
		if x.Primary && x.PeerDisk == drbd.Unknown && x.Disk == drbd.UpToDate && !p.noFreeze {
			x.Frozen = true
			x.asks = fencePeer
		}
	}
}

// cutPower leaves only the disk and the metadata.
func (p *pair) cutPower(i int) {
	x := &p.d[i]
	x.crashed = x.crashed || x.Primary
	p.drop()
	x.Status = drbd.Status{}
	x.asks = none
	x.promoting = false
}

// failDisk leaves no trace in the metadata of that disk.
func (p *pair) failDisk(i int) {
	x, y := p.sides(i)
	x.Disk = drbd.Diskless
	x.crashed = x.crashed || x.Primary
	if x.Linked() && y.Linked() {
		x.Connection = drbd.Connected
		y.Connection = drbd.Connected
		y.PeerDisk = drbd.Diskless
		x.asks = none
		y.asks = none
	}
	p.store()
	x.settle()
}

func (x *device) settle() {
	if x.Connection == drbd.StandAlone && x.Disk == drbd.Diskless && !x.Primary {
		x.Status = drbd.Status{}
		x.asks = none
		x.promoting = false
	}
}

// do reports whether the kernel takes a command. A Promote may then wait for an answer.
func (p *pair) do(i int, command drbd.Command) bool {
	defer p.store()
	x, y := p.sides(i)
	defer x.settle()
	switch command {
	case drbd.Attach:
		x.Status = drbd.Status{Connection: drbd.StandAlone, Disk: min(x.stored, drbd.Consistent), PeerDisk: drbd.Unknown}
		if x.peerOutdated {
			x.PeerDisk = drbd.Outdated
			if x.Disk == drbd.Consistent {
				x.Disk = drbd.UpToDate
			}
		}
	case drbd.Connect:
		x.Connection = max(x.Connection, drbd.Connecting)
	case drbd.Disconnect:
		if x.Linked() {
			p.drop()
		} else if x.Frozen && x.asks == none {
			x.asks = fencePeer
		}
		x.Connection = min(x.Connection, drbd.StandAlone)
	case drbd.ForcePromote:
		if x.Linked() || x.Disk == drbd.Diskless {
			return p.do(i, drbd.Promote)
		}
		x.Disk = drbd.UpToDate
		x.PeerDisk = min(x.PeerDisk, drbd.Outdated)
		x.Primary = true
		x.ahead = true
	case drbd.Promote:
		switch {
		case x.Linked() && (x.PeerPrimary || !y.Linked() || max(x.Disk, x.PeerDisk) < drbd.UpToDate), !x.Linked() && x.Disk < drbd.Consistent:
			return false
		case x.Linked():
			x.Primary = true
			y.PeerPrimary = true
		case x.PeerDisk == drbd.Unknown:
			x.asks = fencePeer
			x.promoting = true
		default:
			x.Primary = true
			x.ahead = true
		}
	case drbd.Demote:
		x.Primary = false
		y.PeerPrimary = false
	case drbd.Abandon:
		p.do(i, drbd.Disconnect)
		p.failDisk(i)
		x.Frozen = false
	case drbd.Remove:
		if x.Primary {
			p.do(i, drbd.Demote)
		}
		if x.Linked() && y.Primary && x.Disk > drbd.Outdated { // an orderly end
			x.Disk = drbd.Outdated
			y.PeerDisk = drbd.Outdated
			y.ahead = true
		}
		p.cutPower(i)
	}
	return true
}

// answer ends a handler.
func (p *pair) answer(i int, yes bool) {
	defer p.store()
	x, _ := p.sides(i)
	asked := x.asks
	promoting := x.promoting
	x.asks = none
	x.promoting = false
	switch {
	case asked == resyncTarget && yes:
		x.Disk = drbd.Inconsistent
		x.has = false
		x.Received = true
	case asked == resyncTarget:
		p.do(i, drbd.Disconnect)
	case asked == fencePeer && yes && x.Disk == drbd.UpToDate:
		x.PeerDisk = drbd.Outdated
		x.Frozen = false
		x.ahead = true
		x.Primary = x.Primary || promoting
	}
}

type outcome int

const (
	apart outcome = iota
	met
	splitBrain
	// acknowledged is the end of a frozen primary's waiting writes, which its peer does not get.
	acknowledged
)

// handshake connects two devices that look for each other.
func (p *pair) handshake() outcome {
	a, b := p.sides(0)
	if a.Connection != drbd.Connecting || b.Connection != drbd.Connecting || a.promoting || b.promoting ||
		min(a.Disk, b.Disk) == drbd.Diskless || max(a.Disk, b.Disk) == drbd.Inconsistent {
		return apart
	}
	defer p.store()
	// rank orders the claims to be the source of a resync.
	rank := func(x, y *device) (n int) {
		for _, claim := range []bool{x.Disk > drbd.Inconsistent, x.ahead, x.Primary && (x.crashed || y.crashed), x.crashed} {
			n *= 2
			if claim {
				n++
			}
		}
		return n
	}
	if rank(b, a) > rank(a, b) || rank(b, a) == rank(a, b) && b.Primary {
		a, b = b, a
	}
	resync := rank(a, b) > rank(b, a) || a.crashed
	switch split := a.ahead && b.ahead && b.Disk > drbd.Inconsistent; {
	case split:
		a.Connection = drbd.StandAlone
		b.Connection = drbd.StandAlone
		return splitBrain
	case b.Primary:
		b.Connection = drbd.StandAlone
		return apart
	}
	aborts := !resync && a.Frozen && b.Disk == drbd.Consistent
	b.Connection = drbd.Connected
	b.PeerDisk = drbd.UpToDate
	b.PeerPrimary = a.Primary
	b.asks = none
	if aborts { // receive_state: "can not thaw IO with an only Consistent peer". The peer learns of it later.
		a.ahead = true
		a.asks = fencePeer
		b.Disk = drbd.UpToDate
		b.has = false
		return acknowledged
	}
	a.Connection = drbd.Connected
	a.Disk = drbd.UpToDate
	a.PeerDisk = drbd.UpToDate
	a.Frozen = false
	a.asks = none
	if !resync {
		b.Disk = drbd.UpToDate
		return met
	}
	a.Connection = drbd.Syncing
	a.PeerDisk = drbd.Inconsistent
	a.ahead = true
	b.Connection = drbd.Syncing
	b.Disk = min(b.Disk, drbd.Outdated)
	b.asks = resyncTarget
	return met
}

// resync takes the next step of a resync whose target is i: the target ends, and then the source hears of it.
func (p *pair) resync(i int) bool {
	defer p.store()
	switch x, y := p.sides(i); {
	case x.Connection == drbd.Syncing && x.Disk == drbd.Inconsistent && x.asks == none:
		x.Connection = drbd.Connected
		x.Disk = drbd.UpToDate
		x.has = y.has
		x.ahead = false
		x.crashed = false
		y.ahead = false
	case x.Connection == drbd.Connected && y.Connection == drbd.Syncing:
		y.Connection = drbd.Connected
		y.PeerDisk = drbd.UpToDate
		y.crashed = false
	default:
		return false
	}
	return true
}

// write reports whether a primary acknowledges a write now, and whether it serves data that lacks an earlier write.
func (p *pair) write(i int) (done, stale bool) {
	x, y := p.sides(i)
	local := x.Disk == drbd.UpToDate
	remote := x.Linked() && y.Disk > drbd.Diskless
	if !x.Primary || x.Frozen || x.Linked() && y.asks == resyncTarget || !local && !(remote && y.Disk == drbd.UpToDate) {
		return false, false
	}
	stale = local && !x.has || !local && !y.has
	if !local {
		x.has = false
		y.ahead = true
	}
	if remote {
		y.Received = true
	} else {
		y.has = false
		x.ahead = true
	}
	return true, stale
}
