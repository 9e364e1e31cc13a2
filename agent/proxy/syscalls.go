package proxy

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The calls in this file never block, so they bypass Go's scheduler. They allocate nothing.

// sockaddr holds a struct sockaddr_in or sockaddr_in6. The kernel accepts the larger size for both.
type sockaddr [unix.SizeofSockaddrInet6]byte

func familyOf(addr netip.Addr) int {
	if addr.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func sockaddrOf(addr netip.AddrPort) (s sockaddr) {
	binary.NativeEndian.PutUint16(s[:], uint16(familyOf(addr.Addr())))
	binary.BigEndian.PutUint16(s[2:], addr.Port())
	ip := addr.Addr().As16()
	if addr.Addr().Is4() {
		copy(s[4:], ip[12:])
	} else {
		copy(s[8:], ip[:])
	}
	return s
}

func (s *sockaddr) addrPort() netip.AddrPort {
	port := binary.BigEndian.Uint16(s[2:])
	if binary.NativeEndian.Uint16(s[:]) == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(s[4:])), port)
	}
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(s[8:])), port)
}

func result(n, _ uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

func recv(fd int, b []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0))
}

func send(fd int, b []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		unix.MSG_NOSIGNAL, 0, 0))
}

func splice(from, to, size int) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_SPLICE, uintptr(from), 0, uintptr(to), 0, uintptr(size), unix.SPLICE_F_MOVE|unix.SPLICE_F_NONBLOCK))
}

func accept(listener int) (int, netip.AddrPort, error) {
	var s sockaddr
	size := uint32(len(s))
	fd, err := result(unix.RawSyscall6(unix.SYS_ACCEPT4, uintptr(listener), uintptr(unsafe.Pointer(&s)), uintptr(unsafe.Pointer(&size)),
		unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0))
	return fd, s.addrPort(), err
}

func localAddr(fd int) (netip.AddrPort, error) { return socketAddr(unix.SYS_GETSOCKNAME, fd) }

func peerAddr(fd int) (netip.AddrPort, error) { return socketAddr(unix.SYS_GETPEERNAME, fd) }

func socketAddr(call uintptr, fd int) (netip.AddrPort, error) {
	var s sockaddr
	size := uint32(len(s))
	_, err := result(unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(&s)), uintptr(unsafe.Pointer(&size))))
	return s.addrPort(), err
}

func bind(fd int, addr netip.AddrPort) error {
	s := sockaddrOf(addr)
	_, err := result(unix.RawSyscall(unix.SYS_BIND, uintptr(fd), uintptr(unsafe.Pointer(&s)), uintptr(len(s))))
	return err
}

// connect does not wait for a TCP handshake.
func connect(fd int, addr netip.AddrPort) error {
	s := sockaddrOf(addr)
	if _, err := result(unix.RawSyscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&s)), uintptr(len(s)))); err != unix.EINPROGRESS {
		return err
	}
	return nil
}

func closeFD(fd int) { _, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) }

// mmsghdr is the kernel's struct of that name.
type mmsghdr struct {
	unix.Msghdr
	size uint32
}

// mmsg calls recvmmsg or sendmmsg.
func mmsg(call, fd uintptr, messages []mmsghdr) (int, error) {
	return result(unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(&messages[0])), uintptr(len(messages)), unix.MSG_DONTWAIT, 0, 0))
}

// controlMessage writes a control message's header to an aligned buffer, and returns the place for its data.
func controlMessage(buf []byte, level, kind, size int) []byte {
	h := (*unix.Cmsghdr)(unsafe.Pointer(&buf[0]))
	h.Level = int32(level)
	h.Type = int32(kind)
	h.SetLen(unix.CmsgLen(size))
	return buf[unix.CmsgLen(0):]
}

// queued returns the memory of a socket's receive queue, which is the first field of SO_MEMINFO.
func queued(fd uintptr) int {
	var bytes uint32
	size := uint32(unsafe.Sizeof(bytes))
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO, uintptr(unsafe.Pointer(&bytes)), uintptr(unsafe.Pointer(&size)), 0)
	return int(bytes)
}
