package silence

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	// RecheckInterval is how often a proxy should call Vigil.Check again while that returns Undecided.
	RecheckInterval = 250 * time.Millisecond
	// minUnheard is how long the peer of a connection to a dead node must have been silent. The cluster needs about as long
	// to mark a node as lost, so it hardly delays a reset after a power cut.
	minUnheard = 3 * time.Second
	// minVigil leaves the peer of an idle connection time to answer its first quick keepalive.
	minVigil = 600 * time.Millisecond
)

// quickKeepAlive makes the kernel ask a connection's peer at once, and then every second. The count is high, because the kernel
// should only ask, and not give up. TCP_KEEPIDLE comes last, because setting it restarts the timer.
var quickKeepAlive = []rawip.Option{
	{Level: unix.SOL_SOCKET, Name: unix.SO_KEEPALIVE, Value: 1},
	{Level: unix.SOL_TCP, Name: unix.TCP_KEEPCNT, Value: 60},
	{Level: unix.SOL_TCP, Name: unix.TCP_KEEPINTVL, Value: 1},
	{Level: unix.SOL_TCP, Name: unix.TCP_KEEPIDLE, Value: 1},
}

// Verdict says what a proxy must do with a connection.
type Verdict int

const (
	// Keep needs no further check until the node's state changes.
	Keep Verdict = iota
	// Recovered means that the node has turned out to be alive. The proxy sets its usual keepalive again.
	Recovered
	// Undecided means that the node is dead, but the connection has not been silent for long enough.
	Undecided
	// Reset means that the connection's peer is gone.
	Reset
)

// Vigil decides whether one TCP connection has died with its node. The zero value is ready for use.
type Vigil struct {
	began time.Duration // zero unless the connection has quick keepalives
}

var processStart = time.Now()

// IsActive reports whether the vigil has replaced the connection's keepalive settings.
func (v *Vigil) IsActive() bool { return v.began != 0 }

// Check judges a connection by the state of its node. A proxy calls it whenever that state changes.
func (v *Vigil) Check(fd int, node State) Verdict {
	if !node.MayBeDead() && v.IsActive() {
		v.began = 0
		return Recovered
	}
	if !node.MayBeDead() {
		return Keep
	}
	now := time.Since(processStart)
	if !v.IsActive() {
		v.began = now
		_ = rawip.SetDescriptorOptions(fd, quickKeepAlive...) // the values are valid for any TCP socket
	}
	switch {
	case !node.IsDead():
		return Keep
	case now-v.began >= minVigil && PeerOf(fd).Unheard >= minUnheard:
		return Reset
	}
	return Undecided
}

// Peer is what the kernel knows about the other end of a TCP connection.
type Peer struct {
	// Unheard is the time since its last packet.
	Unheard time.Duration
	// OwesAck is true while data is in flight to it.
	OwesAck bool
	// HasBacklog is true while any data for it is in flight or waits to be sent.
	HasBacklog bool
	// IgnoresRetries is true while the kernel repeats packets in vain. It is false for a program that merely does not read.
	IgnoresRetries bool
}

// PeerOf describes the peer of a socket. It returns the zero value if the socket cannot be queried.
func PeerOf(fd int) Peer {
	// A full receiver is probed at long intervals, so a single lost probe would stand for minutes.
	const minUnansweredProbes = 3
	info, err := unix.GetsockoptTCPInfo(fd, unix.SOL_TCP, unix.TCP_INFO)
	if err != nil {
		return Peer{}
	}
	retransmitsIntoOpenWindow := info.Retransmits > 0 && info.Snd_wnd > 0
	return Peer{
		Unheard:        time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond,
		OwesAck:        info.Unacked > 0,
		HasBacklog:     info.Unacked > 0 || info.Notsent_bytes > 0,
		IgnoresRetries: retransmitsIntoOpenWindow || info.Probes >= minUnansweredProbes,
	}
}
