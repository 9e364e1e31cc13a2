package consensus

import (
	"context"
	"errors"
)

// KeysNeeded returns the sorted IDs of the keys that are needed to read this server's data directory. The list may have
// extra keys, but never lacks one. Any ring that is stored in Config.Keys must contain them.
func (s *Server) KeysNeeded() ([]string, error) {
	if s.engine.sealed == nil {
		return nil, nil
	}
	return s.engine.sealed.Needed()
}

// Reseal re-encrypts, with the current primary key, all data that this server keeps under other keys. The server keeps
// serving in the meantime. After an error all data is still readable, and Reseal may be called again. Only one call may run
// at a time. If it finds damaged data, the process exits.
func (s *Server) Reseal(ctx context.Context) error {
	if s.engine.sealed == nil {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(s.life.ctx, func() { cancel(ErrClosed) })
	defer stop()

	done := make(chan error, 1)
	started := s.life.spawn(func() { done <- s.engine.sealed.Reseal(ctx, s.engine.trans) })
	if !started {
		return ErrClosed
	}
	err := <-done
	if errors.Is(err, ErrDamaged) {
		// Fatal exits the process by default. If it returns, as in a test, the caller gets the error.
		s.cfg.Fatal(err)
	}
	return err
}
