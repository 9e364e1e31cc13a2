package main

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	clients     = 16
	idleConns   = 3000
	requestSize = 64
	chunkSize   = 256 << 10
	bulkMark    = 1 // as the first byte, asks the server to discard the stream
	timeout     = time.Minute
)

// serve echoes requests until the listener is closed.
func serve(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			buf := make([]byte, requestSize)
			for n, err := conn.Read(buf); err == nil; n, err = conn.Read(buf) {
				switch {
				case len(buf) == chunkSize:
				case buf[0] == bulkMark:
					buf = make([]byte, chunkSize)
				default:
					_, _ = conn.Write(buf[:n]) // the next read fails too
				}
			}
		}()
	}
}

// target is an address as the client pod reaches it, and the process that relays.
type target struct {
	netNS, addr string
	pid         int
}

// dial runs in the client's namespace.
func (t target) dial() (*net.TCPConn, error) {
	conn, err := (&net.Dialer{Timeout: timeout, KeepAlive: -1}).Dial("tcp4", t.addr)
	if err != nil {
		return nil, err
	}
	// A reset leaves no TIME_WAIT, which would use up the client's ports and slow later rounds.
	c := conn.(*net.TCPConn)
	return c, errors.Join(c.SetLinger(0), c.SetDeadline(time.Now().Add(duration+timeout)))
}

func (t target) connected(use func(*net.TCPConn) error) error {
	var conn *net.TCPConn
	if err := harness.InNetNS(t.netNS, func() (err error) {
		conn, err = t.dial()
		return err
	}); err != nil {
		return err
	}
	defer conn.Close()
	return use(conn)
}

func request(conn *net.TCPConn) error {
	var buf [requestSize]byte
	_, err := conn.Write(buf[:])
	if err == nil {
		_, err = io.ReadFull(conn, buf[:])
	}
	return err
}

func (t target) await(ctx context.Context) error {
	return harness.Await(ctx, t.addr+" answers", func(context.Context) error { return t.connected(request) })
}

// rate returns the operations of the workers per second, and per second of the proxy's CPU time.
// A worker calls again before each operation.
func (t target) rate(workers int, scale float64, work func(again func() bool) error) ([]float64, error) {
	before, beforeErr := figures.CPU(t.pid)
	var total atomic.Int64
	start := time.Now()
	err := inParallel(workers, func(int) error {
		return work(func() bool { return time.Since(start) < duration && total.Add(1) > 0 })
	})
	done := float64(total.Load()) * scale
	took := time.Since(start)
	after, afterErr := figures.CPU(t.pid)
	return []float64{done / took.Seconds(), done / (after - before).Seconds()}, errors.Join(beforeErr, err, afterErr)
}

func (t target) requests() ([]float64, error) {
	return t.rate(clients, 1, func(again func() bool) error {
		return t.connected(func(conn *net.TCPConn) (err error) {
			for err == nil && again() {
				err = request(conn)
			}
			return err
		})
	})
}

func (t target) connections() ([]float64, error) {
	return t.rate(clients, 1, func(again func() bool) error {
		return harness.InNetNS(t.netNS, func() (err error) {
			for err == nil && again() {
				var conn *net.TCPConn
				conn, err = t.dial()
				if err == nil {
					err = errors.Join(request(conn), conn.Close())
				}
			}
			return err
		})
	})
}

// bulk counts megabytes.
func (t target) bulk() ([]float64, error) {
	chunk := make([]byte, chunkSize)
	chunk[0] = bulkMark
	return t.rate(1, chunkSize/1e6, func(again func() bool) error {
		return t.connected(func(conn *net.TCPConn) (err error) {
			for err == nil && again() {
				_, err = conn.Write(chunk)
			}
			err = errors.Join(err, conn.CloseWrite())
			if err == nil {
				_, err = io.ReadAll(conn) // the server closes when it has everything
			}
			return err
		})
	})
}

// latency returns the median round trip of one connection, in seconds.
func (t target) latency() ([]float64, error) {
	trips := make([]time.Duration, 2000)
	err := t.connected(func(conn *net.TCPConn) (err error) {
		for i := 0; i < len(trips) && err == nil; i++ {
			start := time.Now()
			err = request(conn)
			trips[i] = time.Since(start)
		}
		return err
	})
	return []float64{figures.Percentile(trips, 50).Seconds()}, err
}

// idleMemory returns the growth of the proxy's resident memory for each connection that has carried one request.
func (t target) idleMemory() (float64, error) {
	before, _, beforeErr := figures.Memory(t.pid)
	var after int64
	err := harness.InNetNS(t.netNS, func() (err error) {
		for range idleConns {
			conn, err := t.dial()
			if err != nil {
				return err
			}
			defer conn.Close()
			if err := request(conn); err != nil {
				return err
			}
		}
		after, _, err = figures.Memory(t.pid)
		return err
	})
	return float64(after-before) / idleConns, errors.Join(beforeErr, err)
}

func inParallel(workers int, work func(worker int) error) error {
	var tasks sync.WaitGroup
	errs := make([]error, workers)
	for i := range workers {
		tasks.Go(func() { errs[i] = work(i) })
	}
	tasks.Wait()
	return errors.Join(errs...)
}
