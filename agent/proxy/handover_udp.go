package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"
)

type handedSession struct {
	FD            int                  `json:"fd"`
	Service       types.NamespacedName `json:"service"`
	From          netip.AddrPort       `json:"from"`
	To            netip.AddrPort       `json:"to"`
	Client        netip.Addr           `json:"client"`
	Backend       netip.AddrPort       `json:"backend"`
	ClientHeader  []byte               `json:"clientHeader,omitempty"`
	BackendHeader []byte               `json:"backendHeader,omitempty"`
}

// handedQuery is a DNS query whose answer had not come yet.
type handedQuery struct {
	From    netip.AddrPort `json:"from"`
	To      netip.AddrPort `json:"to"`
	Message []byte         `json:"message"`
}

// releaseRelay moves the sockets of a stopped relay to h, and closes the relay.
func releaseRelay(u *udpRelay, h *Handover) {
	for _, s := range u.sessions {
		if fd, ok := s.conn.release(); ok {
			h.Sessions = append(h.Sessions, handedSession{
				FD:            fd,
				Service:       s.stats.name,
				From:          s.key.client,
				To:            s.key.to,
				Client:        s.client,
				Backend:       s.backend.addr,
				ClientHeader:  s.clientHeader,
				BackendHeader: s.backendHeader,
			})
		}
	}
	if fd, ok := u.socket.listener.release(); ok {
		h.Listeners = append(h.Listeners, handedListener{fd, udp, u.socket.addr})
	}
	h.Queries = append(h.Queries, u.unanswered...)
	u.socket.close()
}

// release closes the file, and returns a duplicate of its descriptor.
func (p pollable) release() (fd int, ok bool) {
	defer p.file.Close()
	var dupErr error
	err := p.raw.Control(func(own uintptr) { fd, dupErr = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, err == nil && dupErr == nil
}

// adoptSession adds a session to a relay that does not run yet.
func adoptSession(u *udpRelay, h handedSession, counted *stats) {
	key := sessionKey{h.From, h.To}
	u.limiter.add(counted)
	u.sessions[key] = &session{
		key:           key,
		client:        h.Client,
		backend:       destination{udp, h.Backend},
		stats:         counted,
		conn:          newPollable(h.FD),
		clientHeader:  h.ClientHeader,
		backendHeader: h.BackendHeader,
	}
}

// resumeRelay continues the inherited sessions and queries.
func resumeRelay(u *udpRelay) {
	for _, s := range u.allSessions() {
		if s.backendHeader != nil {
			s.exit = u.tunnels.exitFor(s.client, s.backend)
			if s.exit == nil {
				u.end(s)
			}
		}
		u.startAnswering(s)
	}
	queries := u.unanswered
	u.unanswered = nil
	for _, q := range queries {
		u.resolveInBackground(q)
	}
}
