package sized

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// marker is a file in a copy's directory that says what this node knows about the image. A record may come from a
// backup, so it allows the agent to erase or overwrite an image only if a marker agrees. Markers are files and not part of
// the state, because they must be removable on a full disk.
type marker string

const (
	// partial marks the target of a move until it has received and verified all data.
	partial marker = "partial"
	// received marks the complete target of a move until it becomes the Current copy. It identifies the source.
	received marker = "received"
	// leaving marks the source of a move that has sent all data, until the move is canceled or the image is used again. It
	// identifies the target.
	leaving marker = "leaving"
	// unclaimed marks an image that has been without a record, until a record uses its data again.
	unclaimed marker = "unclaimed"
)

type markers map[marker]bool

// readMarkers returns the markers in a copy's directory, which need not exist.
func readMarkers(dir string) (markers, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	found := markers{}
	for _, e := range entries {
		switch m := marker(e.Name()); m {
		case partial, received, leaving, unclaimed:
			found[m] = true
		}
	}
	return found, nil
}

// mark durably adds a marker.
func (v *volume) mark(m marker) error {
	if _, err := os.Lstat(v.file(string(m))); err == nil {
		return nil
	}
	if err := os.WriteFile(v.file(string(m)), nil, 0o600); err != nil {
		return err
	}
	return datadir.Sync(v.dir)
}

// markTwin durably adds the marker leaving or received, which says that the other copy has the same data.
func (v *volume) markTwin(m marker, other *copies.Copy) error {
	return datadir.WriteFile(v.file(string(m)), []byte(identify(other)))
}

// markLeaving adds the marker leaving. If it cannot be written, it lasts only until the agent stops. That must not fail the
// move, which may be the way off a full disk.
func (v *volume) markLeaving(target *copies.Copy) {
	unsaved := ""
	if err := v.markTwin(leaving, target); err != nil {
		v.m.cfg.Log.Warn("cannot mark a disk image as sent, so it will stay on this node if the agent restarts during the move",
			"volume", v.name, "error", err)
		unsaved = identify(target)
	}
	v.locked(func() { v.unsavedLeaving = unsaved })
}

// isTwin reports whether a move has left the same data in the other copy. A record from a backup can describe another move
// than the one that the markers are about. An unreadable marker proves nothing.
func (v *volume) isTwin(other *copies.Copy) bool {
	var unsaved string
	v.locked(func() { unsaved = v.unsavedLeaving })
	if unsaved == identify(other) {
		return true
	}
	for _, m := range []marker{leaving, received} {
		text, err := os.ReadFile(v.file(string(m)))
		if err == nil && string(text) == identify(other) {
			return true
		}
	}
	return false
}

func identify(c *copies.Copy) string { return fmt.Sprintf("%s %d", c.Node, c.ID) }

// unmark durably removes markers.
func (v *volume) unmark(all ...marker) error {
	if slices.Contains(all, leaving) {
		v.locked(func() { v.unsavedLeaving = "" })
	}
	removed := false
	for _, m := range all {
		err := os.Remove(v.file(string(m)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		removed = removed || err == nil
	}
	if !removed {
		return nil
	}
	return datadir.Sync(v.dir)
}
