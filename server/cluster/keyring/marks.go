package keyring

import (
	"context"
	"errors"
	"slices"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
)

// Mark records the marks and returns the listing. It only works on the leader.
func (m *Manager) Mark(ctx context.Context, marks holtapi.KeyMarks) (holtapi.KeyListing, error) {
	if err := m.lead(ctx); err != nil {
		return nil, err
	}
	for {
		l := load(m.Store.View())
		next := l.Marked(marks)
		if slices.Equal(next, l.KeyListing) {
			return next, nil
		}
		// A conflict means that the listing has changed, so read it again.
		if err := m.propose(ctx, l, next); !errors.Is(err, fsm.ErrConflict) {
			return next, err
		}
	}
}
