package sitefeed

import "github.com/holt-project/holt/fsm"

// Line updates the feed, and returns what nodes get of an object, or nil.
func (f *Feed) Line(k fsm.Key) []byte {
	f.update(f.store.View())
	if e := f.current.Load().objects.entries[k]; e != nil {
		return e.line
	}
	return nil
}
