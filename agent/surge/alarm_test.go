package surge

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type service struct {
	t           *testing.T
	alarm       Alarm
	open, rings atomic.Int64
}

func withService(t *testing.T, test func(*service)) {
	synctest.Test(t, func(t *testing.T) { test(&service{t: t}) })
}

func (s *service) arm(waiting int64) { s.alarm.Arm(&s.open, waiting, func() { s.rings.Add(1) }) }

// hold keeps a number of clients for a time, and then checks how often the alarm has rung in all.
func (s *service) hold(clients int64, d time.Duration, wantRings int64) {
	s.t.Helper()
	s.open.Store(clients)
	s.alarm.Observe(clients)
	time.Sleep(d)
	synctest.Wait()
	if got := s.rings.Load(); got != wantRings {
		s.t.Fatalf("after %d clients for %v, the alarm has rung %d times, want %d", clients, d, got, wantRings)
	}
}

func TestRingsOnceForEachReading(t *testing.T) {
	withService(t, func(s *service) {
		s.hold(10, time.Second, 0) // nobody follows the namespace yet
		s.arm(0)
		s.hold(20, time.Second, 0)
		s.hold(100, 200*time.Millisecond, 1)
		s.hold(1000, time.Minute, 1)
		s.arm(0)
		s.hold(1000, time.Minute, 1)
		s.hold(10000, time.Second, 2)
	})
}

func TestABlipDoesNotHideTheNextSurge(t *testing.T) {
	withService(t, func(s *service) {
		s.arm(0)
		s.hold(100, 120*time.Millisecond, 0)
		s.hold(0, time.Second, 0)
		s.hold(100, time.Second, 1)
	})
}

func TestWaitingClientsAreASurge(t *testing.T) {
	withService(t, func(s *service) {
		s.hold(100, time.Second, 0)
		s.arm(100)
		time.Sleep(time.Second) // no new client comes
		s.hold(0, 0, 1)
	})
}
