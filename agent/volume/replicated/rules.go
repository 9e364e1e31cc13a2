package replicated

import (
	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/copies"
)

// view is what an agent knows about its copy.
type view struct {
	node string
	// spec is nil without a record. It may be old, and was read before kernel.
	spec   *copies.Spec
	kernel drbd.Status
	// met says that the copy has met its peer since it was attached, or was promoted.
	met bool
	// relink says that the kernel's connection has another peer or secret than the record.
	relink bool
	// wanted says that a pod or a command has the volume, or waits for it.
	wanted bool
}

// meets reports whether a status proves that a copy has met its peer (rules 6 and 7).
func meets(k drbd.Status) bool {
	return k.Disk == drbd.UpToDate && (k.Primary || k.Received || k.Linked() && !k.PeerPrimary)
}

// lost reports whether the kernel is a primary that cannot go on. The pods must end.
func (v view) lost() bool {
	switch k := v.kernel; {
	case !k.Primary || v.spec == nil:
		return false
	case k.Disk == drbd.Diskless && !k.Linked():
		return true
	case v.spec.Mirror.Restored:
		return k.Frozen // it gets no yes, and a peer with newer data cannot resync a primary
	}
	return !v.spec.Leads(v.node)
}

// whole reports whether the copy had all writes when it last saw its peer.
func (v view) whole() bool { return v.met && v.kernel.Disk == drbd.UpToDate }

// trusted reports whether the copy has all writes, if the record says so (rules 4, 6 and 7).
func (v view) trusted() bool {
	sole := !v.kernel.Linked() && v.kernel.PeerDisk <= drbd.Outdated && v.spec.PeerOf(v.node).State == copies.Stale
	return v.kernel.Disk == drbd.UpToDate && !v.spec.Mirror.Restored && (v.met || sole)
}

// command returns the next change of the device, or nothing.
func (v view) command() drbd.Command {
	k := v.kernel
	switch {
	case v.lost() && k.Frozen:
		return drbd.Abandon
	case k.Primary && !k.Frozen && !v.wanted:
		return drbd.Demote
	case v.spec == nil:
		return ""
	case k.Connection == drbd.Down:
		return drbd.Attach
	case k.Disk == drbd.Diskless && !k.Primary:
		return drbd.Remove
	case k.Connection > drbd.StandAlone && (v.relink || v.leaves()):
		return drbd.Disconnect
	case v.spec.Mirror.LossAccepted && v.spec.Leads(v.node) && !v.whole():
		return drbd.ForcePromote
	case v.takesOver() && k.PeerPrimary:
		return drbd.Disconnect // the old primary freezes, and cannot get an answer
	case v.takesOver():
		return drbd.Promote
	case k.Connection == drbd.StandAlone && k.Disk > drbd.Diskless && !v.leaves() && v.spec.PeerOf(v.node).Address != "":
		return drbd.Connect
	}
	return ""
}

// takesOver reports whether the device is to be promoted. An unused device without its peer is promoted for a moment, so that
// its metadata says what the record says. Otherwise it would wait for that peer after a reboot.
func (v view) takesOver() bool {
	needed := v.wanted && v.spec.Mirror.InUse || v.kernel.PeerDisk == drbd.Unknown && v.met
	return needed && !v.kernel.Primary && v.spec.Leads(v.node) && v.trusted()
}

// leaves reports whether the copy is to move away, and the other copy can go on alone.
func (v view) leaves() bool {
	return v.spec.On(v.node).MoveTo != "" && !v.spec.Mirror.Restored && v.spec.Mirror.Primary != v.node && v.spec.Serves(v.spec.Mirror.Primary)
}

// report returns the record's Spec with what the kernel's status says.
func (v view) report() copies.Spec {
	next := v.spec.Clone()
	k := v.kernel
	own := next.On(v.node)
	peer := v.spec.PeerOf(v.node)
	equal := k.Connection == drbd.Connected && k.PeerDisk == drbd.UpToDate && (k.Disk == drbd.UpToDate || k.Primary)
	behind := k.PeerDisk <= drbd.Outdated && k.Connection != drbd.Syncing
	switch {
	case v.relink || !v.met:
	case equal && (peer.State != copies.Current || next.Mirror.Restored):
		next.ConfirmPeer(v.node)
	case behind && k.Disk == drbd.UpToDate && peer.State != copies.Stale:
		next.FencePeer(v.node)
	}
	own.Waiting = own.State == copies.Current && k.Connection != drbd.Down && !k.Linked() && !k.Primary && !v.trusted()
	if next.Mirror.Primary == v.node {
		next.Mirror.InUse = v.wanted || k.Primary
		next.Mirror.LossAccepted = next.Mirror.LossAccepted && !v.whole()
	}
	return next
}

// answer returns the Spec that must be committed before the kernel gets a yes, or false for a no (rules 2 to 6).
func (v view) answer(question drbd.Question) (next copies.Spec, yes bool) {
	next = v.spec.Clone()
	switch question {
	case drbd.FencePeer:
		return next, v.whole() && next.FencePeer(v.node)
	case drbd.BeforeResyncTarget:
		return next, !v.relink && next.Join(v.node)
	}
	return next, false
}
