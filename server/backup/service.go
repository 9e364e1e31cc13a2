package backup

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/forward"
)

// abandonedCheckInterval is how often a server looks for the staged objects of an abandoned restore.
const abandonedCheckInterval = 10 * time.Second

// Service bundles a server's work on backups: the routes, the schedule, and the cleanup after a failed restore.
type Service struct {
	Store *fsm.Store
	// Handler has the Restorer and the Schedule. Its Schedule may be nil.
	Handler *Handler
}

// Routes returns the handlers by path.
func (s Service) Routes() map[string]forward.Handler {
	stored := forward.Plain(http.HandlerFunc(s.Handler.Stored))
	stored.Locate = s.Handler.locateStored
	return map[string]forward.Handler{
		holtapi.PathSnapshotSave:    forward.Plain(http.HandlerFunc(s.Handler.Save)),
		holtapi.PathSnapshotRestore: forward.Plain(http.HandlerFunc(s.Handler.Restore)),
		holtapi.PathSnapshotPreview: forward.Plain(http.HandlerFunc(s.Handler.Preview)),
		holtapi.PathSnapshots:       forward.Plain(http.HandlerFunc(s.Handler.List)),
		holtapi.PathStoredSnapshot:  stored,
	}
}

// Run makes the scheduled backups and cleans up after failed restores, until ctx ends.
func (s Service) Run(ctx context.Context) {
	if err := s.Handler.Restorer.files.removePartialFile(); err != nil {
		s.Handler.Log.Warn("could not remove a partial backup", "error", err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	if s.Handler.Schedule != nil {
		wg.Go(func() { s.Handler.Schedule.Run(ctx) })
	}
	for sleep.UntilBeat(ctx, abandonedCheckInterval) {
		s.DropStaged(ctx)
	}
}

// Status describes the schedule. It is nil without a schedule.
func (s Service) Status() *Status {
	if s.Handler.Schedule == nil {
		return nil
	}
	st := s.Handler.Schedule.Status()
	return &st
}

// Uploads reports whether the scheduled backups are copied to a location.
func (s Service) Uploads() bool {
	return s.Handler.Schedule != nil && s.Handler.Schedule.Uploader != nil
}

// DropStaged drops the staged objects of an unfinished restore. It does nothing on a follower.
func (s Service) DropStaged(ctx context.Context) {
	err := s.Handler.Restorer.DropAbandoned(ctx, s.Store.View())
	if err != nil && !errors.Is(err, consensus.ErrNotLeader) && ctx.Err() == nil {
		s.Handler.Log.Warn("could not clean up after an unfinished restore; retrying", "error", err)
	}
}
