package virtualip

import (
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

const (
	// newClusterAge is how long a cluster of one server counts as new.
	newClusterAge = 24 * time.Hour
	// outsiderMemory is how long an outsider counts as present after its last frame. A restart fits into it.
	outsiderMemory = time.Minute
	// outsiderWarningDelay is how long an outsider is heard before it is reported. A server that has just joined, moved or
	// left looks like an outsider for a moment.
	outsiderWarningDelay = 5 * time.Second
)

// outsiders tracks the servers that take part in the election without being members of this server's cluster.
type outsiders struct {
	members func() []netip.AddrPort
	created time.Time
	log     *slog.Logger

	// hadCompany says that the cluster has had a second server at some time since this process started.
	hadCompany bool
	// yielding says that this server leaves the address to the outsiders, for as long as they are present.
	yielding bool
	reported bool
	// first and last are the times of the first and the latest frame since outsiders became present.
	first, last time.Time
	// claimant is the outsider that claimed the address last, or the zero MAC.
	claimant neighbor.MAC
}

// hear handles a message about the address. keepsClaim says that the message is a claim that this server's own outranks.
func (o *outsiders) hear(now time.Time, m neighbor.Message, keepsClaim bool) {
	if !m.Frame {
		return
	}
	members := o.members()
	if slices.ContainsFunc(members, func(member netip.AddrPort) bool { return member.Addr() == m.Sender }) {
		return
	}
	o.update(now)
	if o.first.IsZero() {
		o.first = now
	}
	o.last = now
	if m.Kind == claiming {
		o.claimant = m.Peer
	}

	isNew := !o.hadCompany && now.Sub(o.created) < newClusterAge
	switch {
	case o.yielding:
	// If two new clusters claimed the address together and both yielded, neither would hold it.
	case isNew && !keepsClaim:
		o.yielding = true
		o.log.Warn("another cluster uses the virtual IP, so this new cluster leaves the address to it; if this server belongs in that "+
			"cluster, stop it, move its data directory aside, and start it with --join and a token", "server", m.Sender, "mac", m.Peer.String())
	case !o.reported && now.Sub(o.first) > outsiderWarningDelay:
		o.reported = true
		o.log.Warn("a server outside this cluster competes for the virtual IP; stop that server, or give it another --virtual-ip",
			"server", m.Sender, "mac", m.Peer.String())
	}
}

// update follows the members, and forgets outsiders that have gone silent.
func (o *outsiders) update(now time.Time) {
	if !o.hadCompany && len(o.members()) > 1 {
		o.hadCompany = true
		o.yielding = false
	}
	if now.Sub(o.last) > outsiderMemory {
		o.yielding = false
		o.reported = false
		o.first = time.Time{}
		o.claimant = neighbor.MAC{}
	}
}

// receiver returns the outsider that has to get this server's heartbeats, or the zero MAC. A server that stands by sends no
// multicast, so a new cluster that was first to take the address would never hear of it. A server without company stays
// silent, because it may be the new cluster itself.
func (o *outsiders) receiver() neighbor.MAC {
	if !o.hadCompany {
		return neighbor.MAC{}
	}
	return o.claimant
}
