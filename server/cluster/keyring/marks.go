package keyring

import (
	"context"
	"errors"
	"net/url"
	"slices"

	"github.com/holt-project/holt/fsm"
)

// Marks names the keys for which Entry.Saved and Entry.Exported are to be set.
type Marks struct{ Saved, Exported []string }

// Query is the query of a request to PathMarks.
func (m Marks) Query() string { return url.Values{"saved": m.Saved, "exported": m.Exported}.Encode() }

// ExportCommand is the advice for a key that has never been exported. The file has the key's name, because the shell
// overwrites it: keyring.json may be the server's own ring, or the last export of a dropped key.
func ExportCommand(id string) string { return "(umask 077; holt keys export > keys-" + id + ".json)" }

// Marked returns the listing with the marks set. Keys that are not listed are ignored.
func (l Listing) Marked(m Marks) Listing {
	l = slices.Clone(l)
	for i, e := range l {
		l[i].Saved = e.Saved || slices.Contains(m.Saved, e.ID)
		l[i].Exported = e.Exported || slices.Contains(m.Exported, e.ID)
	}
	return l
}

// Mark records the marks and returns the listing. It is done on the leader.
func (m *Manager) Mark(ctx context.Context, marks Marks) (Listing, error) {
	if err := m.lead(ctx); err != nil {
		return nil, err
	}
	for {
		l := load(m.Store.View())
		next := l.Marked(marks)
		if slices.Equal(next, l.Listing) {
			return next, nil
		}
		if err := m.propose(ctx, l, next); !errors.Is(err, fsm.ErrConflict) {
			return next, err
		}
	}
}
