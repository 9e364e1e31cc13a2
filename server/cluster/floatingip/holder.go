package floatingip

import (
	"context"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// hookTimeout bounds a run of the hook, together with the read that permits it.
	hookTimeout = 30 * time.Second
	// repeatAfter is the time from an appointment to the second run. It leaves the provider time to finish a former holder's request.
	repeatAfter = hookTimeout + 15*time.Second
	// readRetryDelay is the time between attempts to read the assignment while there is no quorum.
	readRetryDelay = 500 * time.Millisecond
)

var hookBackoff = backoff.Policy{First: time.Second, Max: time.Minute}

// Hold runs the hook whenever this server is appointed as the holder, until ctx ends. Without a hook, it returns at once.
func (s *Service) Hold(ctx context.Context) {
	if s.cfg.Hook == nil {
		return
	}
	s.update(func() { s.isCandidate = true })
	defer s.update(func() { s.isCandidate = false })
	for ctx.Err() == nil {
		current := readAssignment(s.cfg.Store.View())
		if s.isHolder(current) {
			s.serve(ctx, current)
		}
		s.await(ctx, func(a assignment) bool { return a != current })
	}
}

// serve runs the hook until a run that started after repeatAfter has succeeded, or until the assignment has changed.
func (s *Service) serve(ctx context.Context, appointment assignment) {
	defer s.update(func() { s.turnFailures = 0 })
	repeatAt := time.Now().Add(repeatAfter)
	var retryDelay time.Duration
	for ctx.Err() == nil && readAssignment(s.cfg.Store.View()) == appointment {
		isRepetition := !time.Now().Before(repeatAt)
		ran, err := s.attempt(ctx, appointment)
		if ran {
			s.checkIfLate(ctx)
		}
		var delay time.Duration
		switch {
		case !ran:
			delay = readRetryDelay
		case err != nil:
			retryDelay = hookBackoff.Next(retryDelay)
			delay = retryDelay
		case isRepetition:
			return
		default:
			retryDelay = 0
			delay = time.Until(repeatAt)
		}
		waiting, cancel := context.WithTimeout(ctx, delay)
		s.await(waiting, func(a assignment) bool { return a != appointment })
		cancel()
	}
}

// attempt runs the hook once, provided that a quorum confirms the appointment.
func (s *Service) attempt(ctx context.Context, appointment assignment) (ran bool, err error) {
	// The timeout starts before the read. Otherwise, a server that stalls after the read could start its hook at any later time.
	running, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	began := time.Now()
	if err := s.cfg.Linearize(running); err != nil {
		return false, err
	}
	leavesTooLittleTime := time.Since(began) > hookTimeout/10
	if leavesTooLittleTime || readAssignment(s.cfg.Store.View()) != appointment {
		return false, nil
	}

	var watcher sync.WaitGroup
	watcher.Go(func() {
		s.await(running, func(a assignment) bool { return !s.isHolder(a) })
		cancel()
	})
	err = s.cfg.Hook(running)
	wasInterrupted := running.Err() == context.Canceled
	cancel()
	watcher.Wait()

	switch {
	case err == nil:
		s.cfg.Log.Info("the hook has pointed the floating IP to this server", "address", s.cfg.Address)
		s.update(func() {
			s.failures = 0
			s.turnFailures = 0
		})
	case !wasInterrupted:
		s.cfg.Log.Warn("the hook for the floating IP failed", "address", s.cfg.Address, "error", err)
		s.update(func() {
			s.failures++
			s.turnFailures++
			s.lastFailure = time.Now()
			s.lastError = err
		})
	}
	return true, err
}

// checkIfLate waits for a quorum, and notes whether another server was appointed before the hook exited. Even a hook that
// failed or was killed may have moved the address.
func (s *Service) checkIfLate(ctx context.Context) {
	for s.cfg.Linearize(ctx) != nil {
		if !sleep.For(ctx, readRetryDelay) {
			return
		}
	}
	current := readAssignment(s.cfg.Store.View())
	if !s.isHolder(current) {
		s.update(func() { s.lateAt = current.revision })
	}
}

// await returns once the assignment in the local store meets the condition, or ctx has ended.
func (s *Service) await(ctx context.Context, condition func(assignment) bool) {
	for {
		v := s.cfg.Store.View()
		if condition(readAssignment(v)) || s.cfg.Store.WaitChange(ctx, v.Revision(), "configmaps") != nil {
			return
		}
	}
}
