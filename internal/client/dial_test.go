package client

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Many requests wait for a server that accepts connections and never answers.
func TestHandshakesBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		hellos := make(chan int, 80)
		d := &dialer{least: minTimeout, peers: map[string]*peer{}, connect: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() {
				if _, err := far.Read(make([]byte, 1)); err == nil {
					hellos <- int(time.Since(began).Seconds())
				}
			}()
			return near, nil
		}}
		for range 8 {
			var wg sync.WaitGroup
			for range 10 {
				wg.Go(func() {
					if _, err := d.dial(t.Context(), "tcp", "slow:6443"); !isTimeout(err) {
						t.Errorf("dial: %v", err)
					}
				})
			}
			wg.Wait()
		}
		var seconds []int
		for len(hellos) > 0 {
			seconds = append(seconds, <-hellos)
		}
		if want := []int{0, 1, 3, 7, 15, 31, 51, 71}; !slices.Equal(seconds, want) {
			t.Errorf("handshakes began at the seconds %v, want %v", seconds, want)
		}
		if got := d.peer("other:6443").reply.get(); got != minTimeout {
			t.Errorf("the timeout of another server is %s", got)
		}
	})
}

func TestPingTimeoutFollowsTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reply := &adaptiveTimeout{least: minTimeout, limit: maxReply}
		// lost counts the pings that time out when each answer takes delay.
		lost := func(pings int, delay time.Duration) (n int) {
			for range pings {
				near, far := net.Pipe()
				answer := time.AfterFunc(pingAfter+delay, func() { _, _ = far.Write([]byte{0}) })
				if _, err := (&watchedConn{Conn: near, reply: reply}).Read(make([]byte, 1)); err != nil {
					n++
				}
				answer.Stop()
			}
			return n
		}
		if n := lost(200, 5*time.Second); n != 3 { // after 1, 2 and 4 seconds
			t.Errorf("a slow server lost %d pings", n)
		}
		if n := lost(200, time.Millisecond); n != 0 || reply.get() != minTimeout {
			t.Errorf("a server that is fast again lost %d pings, and has a timeout of %s", n, reply.get())
		}
	})
}

// stalledConn stands for a process that gets no CPU time during its first read.
type stalledConn struct {
	net.Conn
	until time.Time
}

func (c stalledConn) Read(p []byte) (int, error) {
	<-time.After(time.Until(c.until))
	return c.Conn.Read(p)
}

func TestOwnStallDoesNotCountAgainstTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, stall := range []time.Duration{1990 * time.Millisecond, time.Minute} {
			reply := &adaptiveTimeout{least: minTimeout, limit: maxReply}
			near, far := net.Pipe()
			answer := time.AfterFunc(stall+20*time.Millisecond, func() { _, _ = far.Write([]byte{0}) }) // the ping leaves late too
			conn := &watchedConn{Conn: stalledConn{near, time.Now().Add(stall)}, reply: reply}
			if _, err := conn.Read(make([]byte, 1)); err != nil || reply.get() != minTimeout {
				t.Errorf("after a stall of %s: %v, and a timeout of %s", stall, err, reply.get())
			}
			answer.Stop()
		}
	})
}

func TestOwnStallDoesNotEndAHandshake(t *testing.T) {
	reply := &adaptiveTimeout{least: 2 * time.Second, limit: maxReply}
	err := runWithTimeout(t.Context(), reply, func(ctx context.Context) error {
		if err := exec.Command("sh", "-c", "kill -STOP $PPID; sleep 2.1; kill -CONT $PPID; sleep 0.05").Run(); err != nil {
			return err
		}
		return ctx.Err()
	})
	if err != nil {
		t.Error(err)
	}
}

// The virtual IP gets a new holder after 8.5 s. By then, the kernel would wait seconds before the next SYN of the first attempt.
func TestAPatientDialStartsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moved := time.Now().Add(8500 * time.Millisecond)
		d := &dialer{least: CommandTimeout, peers: map[string]*peer{}, connect: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if time.Now().Before(moved) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			near, far := net.Pipe()
			return near, far.Close()
		}}
		if _, err := d.dial(t.Context(), "tcp", "virtual:6443"); !errors.Is(err, errHandshake) {
			t.Errorf("got %v, want a connection that reaches the handshake", err)
		}
	})
}
