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

// reconnectDelay is the delay before reconnecting to logind.
const reconnectDelay = 10 * time.Second

// Follow terminates the pods when logind announces a shutdown. It runs until ctx ends, or returns early if the machine has
// no system bus.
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
			m.log.Debug("logind exited during the shutdown", "error", err)
		case reached:
			m.log.Info("lost the connection to logind; will retry", "error", err)
		default:
			m.log.Info("cannot get shutdown notifications from logind; run holt agent shutdown before you shut down the machine", "error", err)
		}
		logged = true
		// A missing bus socket is final if logind was never reached. Every other error is retried.
		if !reached && errors.Is(err, fs.ErrNotExist) {
			return
		}
		if !sleep.For(ctx, reconnectDelay) {
			return
		}
	}
}

// follow delays shutdowns for as long as one connection to logind lasts. It calls reached once it holds the lock.
// It only returns with an error.
func (m *Manager) follow(ctx context.Context, reached func()) error {
	bus, err := login1.New()
	if err != nil {
		return err
	}
	defer bus.Close()
	// Subscribe reports no error. If the bus rejects the subscription, shutdowns go unnoticed.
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
			if len(signal.Body) == 0 { // some other signal of the bus
				continue
			}
			begins, isBool := signal.Body[0].(bool)
			switch {
			case !isBool: // some other signal, too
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
	lock, err := bus.Inhibit("shutdown", "holt", "Stopping pods gracefully", "delay")
	if err != nil {
		return nil, fmt.Errorf("logind: %w", err)
	}
	return lock, nil
}
