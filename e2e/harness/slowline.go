package harness

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A packet between two hosts passes two slow lines, and so does its answer. That makes a round trip of 100 ms, and 1 % loss
// in each direction.
const (
	lineDelay = 25 * time.Millisecond
	lineLoss  = 0.005
	// maxFrame is an MTU of 1500 plus the Ethernet header.
	maxFrame = 1514
)

// SlowLine is a pair of network interfaces that delays and loses packets. It carries them through this process, because
// the kernel may have no netem. The interfaces disappear when the line is closed or the process exits.
type SlowLine struct{ inner, outer *os.File }

// NewSlowLine creates the interface outer in this network namespace, and inner in the one in which enter runs its argument.
// The mode is unix.IFF_TUN or unix.IFF_TAP.
func NewSlowLine(mode uint16, outer, inner string, enter func(func() error) error) (*SlowLine, error) {
	var line SlowLine
	err := enter(func() (err error) {
		line.inner, err = openTUN(inner, mode)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("creating the interface %s: %w", inner, err)
	}
	if line.outer, err = openTUN(outer, mode); err != nil {
		return nil, errors.Join(fmt.Errorf("creating the interface %s: %w", outer, err), line.inner.Close())
	}
	go carry(line.inner, line.outer)
	go carry(line.outer, line.inner)
	return &line, nil
}

// Close removes both interfaces.
func (l *SlowLine) Close() error { return errors.Join(l.inner.Close(), l.outer.Close()) }

func openTUN(name string, mode uint16) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	request.SetUint16(mode | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// carry delays and loses packets until from is closed.
func carry(from, to *os.File) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, 4096)
	defer close(queue)
	go func() {
		for p := range queue {
			<-time.After(time.Until(p.due))
			_, _ = to.Write(p.data) // the same as a lost packet
		}
	}()
	for {
		data := make([]byte, maxFrame)
		size, err := from.Read(data)
		if err != nil {
			return
		}
		if rand.Float64() >= lineLoss {
			queue <- packet{data[:size], time.Now().Add(lineDelay)}
		}
	}
}
