package gossip

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// receiveQueue is the number of bytes that the kernel is asked to queue, so that a stall loses no packets.
	receiveQueue = 2 << 20
	// socketRetryDelay is the pause after an error, such as a lack of file descriptors.
	socketRetryDelay = 100 * time.Millisecond
)

// sockets is a memberlist.Transport on one UDP and one TCP port. The library's own transport allocates 64 KiB for every packet,
// which would be most of the garbage of an idle server or agent.
type sockets struct {
	address netip.AddrPort
	udp     *net.UDPConn
	tcp     *net.TCPListener
	log     *slog.Logger

	packets chan *memberlist.Packet
	streams chan net.Conn
	stop    context.CancelFunc
	readers sync.WaitGroup
}

// openSockets listens on the address, which is an IP address with a port.
func openSockets(address string, log *slog.Logger) (*sockets, error) {
	own, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	tcp, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(own))
	if err != nil {
		return nil, err
	}
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(own))
	if err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	_ = udp.SetReadBuffer(receiveQueue) // the default size works too

	ctx, stop := context.WithCancel(context.Background())
	s := &sockets{address: own, udp: udp, tcp: tcp, log: log, stop: stop,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	s.readers.Go(func() { s.readPackets(ctx) })
	s.readers.Go(func() { s.acceptStreams(ctx) })
	return s, nil
}

func (s *sockets) readPackets(ctx context.Context) {
	buffer := make([]byte, math.MaxUint16)
	for ctx.Err() == nil {
		size, from, err := s.udp.ReadFromUDP(buffer)
		if err != nil {
			s.pauseAfter(ctx, err)
			continue
		}
		if size == 0 { // memberlist expects at least one byte
			continue
		}
		select {
		case s.packets <- &memberlist.Packet{Buf: bytes.Clone(buffer[:size]), From: from, Timestamp: time.Now()}:
		case <-ctx.Done():
		}
	}
}

func (s *sockets) acceptStreams(ctx context.Context) {
	for ctx.Err() == nil {
		conn, err := s.tcp.Accept()
		if err != nil {
			s.pauseAfter(ctx, err)
			continue
		}
		select {
		case s.streams <- conn:
		case <-ctx.Done():
			_ = conn.Close() // nothing has been written to it
		}
	}
}

// pauseAfter keeps a lasting error from causing a busy loop. It does not log the errors that Shutdown causes.
func (s *sockets) pauseAfter(ctx context.Context, err error) {
	if sleep.For(ctx, socketRetryDelay) {
		s.log.Debug("gossip: cannot receive; retrying", "error", err)
	}
}

// FinalAdvertiseAddr returns the address that the sockets listen on. An IPv4 address has four bytes, as other members expect.
func (s *sockets) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return s.address.Addr().Unmap().AsSlice(), int(s.address.Port()), nil
}

func (s *sockets) WriteTo(packet []byte, address string) (sentAt time.Time, err error) {
	to, err := net.ResolveUDPAddr("udp", address)
	if err != nil {
		return time.Time{}, err
	}
	_, err = s.udp.WriteToUDP(packet, to)
	return time.Now(), err
}

func (s *sockets) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, timeout)
}

func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }

func (s *sockets) StreamCh() <-chan net.Conn { return s.streams }

// Shutdown closes the sockets, and returns once nothing reads from them.
func (s *sockets) Shutdown() error {
	s.stop()
	err := errors.Join(s.udp.Close(), s.tcp.Close())
	s.readers.Wait()
	return err
}
