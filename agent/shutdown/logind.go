package shutdown

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/login1"

	"github.com/holt-project/holt/internal/sleep"
)

// again is the pause before logind is asked again, after it has gone.
const again = 10 * time.Second

// Follow has the pods ended when logind is about to take the machine down, until ctx ends. Without a system bus there is
// nothing to follow.
func (m *Manager) Follow(ctx context.Context) {
	logged := false // since logind was last reached
	reached := false
	for m.periods.All > 0 {
		err := m.follow(ctx, func() {
			reached = true
			logged = false
		})
		switch {
		case ctx.Err() != nil:
			return
		case logged:
		case m.NotReady() != "":
			m.log.Debug("logind has gone during the shutdown", "error", err)
		case reached:
			m.log.Info("the connection to logind is lost; trying again", "error", err)
		default:
			m.log.Info("logind does not tell when the machine goes down; run holt agent shutdown before that", "error", err)
		}
		logged = true
		if !reached && errors.Is(err, fs.ErrNotExist) {
			return
		}
		if !sleep.For(ctx, again) {
			return
		}
	}
}

// follow holds up shutdowns while a connection to logind lasts. It calls reached once it holds the lock.
// It only returns with an error.
func (m *Manager) follow(ctx context.Context, reached func()) error {
	bus, err := login1.New()
	if err != nil {
		return err
	}
	defer bus.Close()
	signals := bus.Subscribe("PrepareForShutdown")
	lock, err := hold(bus)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	reached()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case signal, ok := <-signals:
			if !ok {
				return errors.New("logind: the system bus has closed the connection")
			}
			begins := false
			ok = false
			if len(signal.Body) > 0 {
				begins, ok = signal.Body[0].(bool)
			}
			switch {
			case !ok: // some other signal of the bus
			case begins:
				select {
				case <-m.Begin():
				case <-ctx.Done():
				}
				_ = lock.Close() // the machine may go down now
			default:
				m.CallOff()
				if lock, err = hold(bus); err != nil {
					return err
				}
			}
		}
	}
}

// hold makes logind wait, for InhibitDelayMaxSec at most, until the file is closed.
func hold(bus *login1.Conn) (*os.File, error) {
	lock, err := bus.Inhibit("shutdown", "holt", "Pods are ended in order", "delay")
	if err != nil {
		return nil, fmt.Errorf("logind: %w", err)
	}
	return lock, nil
}
