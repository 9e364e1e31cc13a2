package replicated

import (
	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// view is what an agent knows about its copy.
type view struct {
	node string
	// spec is nil if the agent has no record. It was read before kernel, and may be out of date.
	spec   *copies.Spec
	kernel drbd.Status
	// met is true if, since it was attached, the copy has met its peer or has been promoted. Until then it may be missing
	// writes, for example after a reboot.
	met bool
	// linkChanged is true if the record specifies other addresses or another secret than the kernel's connection uses.
	linkChanged bool
	// usedHere is true if a pod or a command on this node is using the volume or waiting for it.
	usedHere bool
}

// meets reports whether a status proves that a copy has met its peer (rules 6 and 7). If the peer is a primary, a connection
// alone is no proof: the copy must also have received data.
func meets(k drbd.Status) bool {
	linkedToSecondary := k.Linked() && !k.PeerPrimary
	return k.Disk == drbd.UpToDate && (k.Primary || k.Received || linkedToSecondary)
}

// lost reports whether the device is a primary that cannot continue, in which case its pods must be killed.
func (v view) lost() bool {
	k := v.kernel
	switch {
	case !k.Primary || v.spec == nil:
		return false
	case k.Disk == drbd.Diskless && !k.Linked():
		return true // it can reach neither copy
	case v.spec.Mirror.Restored:
		// With a record from a backup, a frozen primary never gets a yes, and a peer with newer data cannot resync a primary.
		return k.Frozen
	}
	return !v.spec.Leads(v.node)
}

// hadAllWrites reports whether the copy had all writes when it last saw its peer.
func (v view) hadAllWrites() bool { return v.met && v.kernel.Disk == drbd.UpToDate }

// trusted reports whether the copy has every write, provided that the record calls it Current (rules 4, 6 and 7).
func (v view) trusted() bool {
	// A copy need not wait to meet its peer if both DRBD's metadata and the record say that the peer is behind.
	peerIsBehind := !v.kernel.Linked() && v.kernel.PeerDisk <= drbd.Outdated && v.spec.PeerOf(v.node).State == copies.Stale
	return v.kernel.Disk == drbd.UpToDate && !v.spec.Mirror.Restored && (v.met || peerIsBehind)
}

// command returns the next DRBD command to run, or "" if there is nothing to do. The cases are in order of priority.
func (v view) command() drbd.Command {
	k := v.kernel
	switch {
	case v.lost() && k.Frozen:
		return drbd.Abandon
	case k.Primary && !k.Frozen && !v.usedHere:
		return drbd.Demote
	case v.spec == nil:
		return ""
	case k.Connection == drbd.Down:
		return drbd.Attach
	case k.Disk == drbd.Diskless && !k.Primary:
		return drbd.Remove
	case k.Connection > drbd.StandAlone && (v.linkChanged || v.shouldLeave()):
		return drbd.Disconnect
	case v.spec.Mirror.LossAccepted && v.spec.Leads(v.node) && !v.hadAllWrites():
		return drbd.ForcePromote
	case v.shouldPromote() && k.PeerPrimary:
		return drbd.Disconnect // this freezes the old primary, which can no longer get a yes
	case v.shouldPromote():
		return drbd.Promote
	case k.Connection == drbd.StandAlone && k.Disk > drbd.Diskless && !v.shouldLeave() && v.spec.PeerOf(v.node).Address != "":
		return drbd.Connect
	}
	return ""
}

// shouldPromote reports whether the device should become the primary.
func (v view) shouldPromote() bool {
	hasUser := v.usedHere && v.spec.Mirror.InUse
	// An unused device that has lost its peer is promoted briefly, so that its metadata marks the peer as behind, as the
	// record does. Otherwise it would wait for that peer after a reboot.
	hasLostPeer := v.kernel.PeerDisk == drbd.Unknown && v.met
	return (hasUser || hasLostPeer) && !v.kernel.Primary && v.spec.Leads(v.node) && v.trusted()
}

// shouldLeave reports whether the copy is being moved to another node, and the primary can continue without it.
func (v view) shouldLeave() bool {
	if v.spec.On(v.node).MoveTo == "" || v.spec.Mirror.Restored {
		return false
	}
	primary := v.spec.Mirror.Primary
	return primary != v.node && v.spec.Serves(primary)
}

// report returns a copy of the record's Spec that is updated from the kernel's status.
func (v view) report() copies.Spec {
	next := v.spec.Clone()
	k := v.kernel
	own := next.On(v.node)
	peer := v.spec.PeerOf(v.node)
	inSync := k.Connection == drbd.Connected && k.PeerDisk == drbd.UpToDate && (k.Disk == drbd.UpToDate || k.Primary)
	peerIsBehind := k.PeerDisk <= drbd.Outdated && k.Connection != drbd.Syncing
	switch {
	case v.linkChanged || !v.met:
		// The kernel's view of the peer cannot be relied on yet.
	case inSync && (peer.State != copies.Current || next.Mirror.Restored):
		next.ConfirmPeer(v.node)
	case peerIsBehind && k.Disk == drbd.UpToDate && peer.State != copies.Stale:
		next.FencePeer(v.node)
	}
	own.Waiting = own.State == copies.Current && k.Connection != drbd.Down && !k.Linked() && !k.Primary && !v.trusted()
	if next.Mirror.Primary == v.node {
		next.Mirror.InUse = v.usedHere || k.Primary
		next.Mirror.LossAccepted = next.Mirror.LossAccepted && !v.hadAllWrites()
	}
	return next
}

// answer decides how to reply to a question from DRBD (rules 2 to 6). If the reply is yes, next must be committed before
// DRBD receives it.
func (v view) answer(question drbd.Question) (next copies.Spec, yes bool) {
	next = v.spec.Clone()
	switch question {
	case drbd.FencePeer:
		if v.hadAllWrites() {
			yes = next.FencePeer(v.node)
		}
	case drbd.BeforeResyncTarget:
		if !v.linkChanged {
			yes = next.Join(v.node)
		}
	}
	return next, yes
}
