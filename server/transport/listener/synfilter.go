package listener

import (
	"errors"
	"fmt"
	"math"
	"net"

	"golang.org/x/sys/unix"
)

// ignoreNewConnections makes the kernel drop the SYN of each new connection without an answer. Connections that are open, or
// whose SYN has been answered, go on.
func ignoreNewConnections(listener *net.TCPListener) error {
	const (
		flagsOffset = 13 // the filter of a TCP socket sees a packet from its TCP header on
		synFlag     = 0x02
		dropPacket  = 0
		keepPacket  = math.MaxUint32
	)
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: synFlag, Jt: 0, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: dropPacket},
		{Code: unix.BPF_RET | unix.BPF_K, K: keepPacket},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	socket, err := listener.SyscallConn()
	if err != nil {
		return fmt.Errorf("install the filter that drops new connections to %s: %w", listener.Addr(), err)
	}
	var attachErr error
	controlErr := socket.Control(func(fd uintptr) {
		attachErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	})
	if err := errors.Join(controlErr, attachErr); err != nil {
		return fmt.Errorf("install the filter that drops new connections to %s: %w", listener.Addr(), err)
	}
	return nil
}
