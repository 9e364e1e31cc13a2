package keysapi

import (
	"net/url"
	"slices"
	"time"
)

// Entry names one of the cluster's keys.
type Entry struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	// Saved says that holt snapshot save has written a backup with the key. Exported says that holt keys export has
	// printed the key. A leader of release v0.2.0 forgets both when it changes the listing.
	Saved    bool `json:"saved,omitempty"`
	Exported bool `json:"exported,omitempty"`
}

// Listing is the cluster's keys, the primary one first. It holds no secret.
type Listing []Entry

// IDs returns the keys' IDs.
func (l Listing) IDs() []string {
	var ids []string
	for _, e := range l {
		ids = append(ids, e.ID)
	}
	return ids
}

// Marks names the keys for which Entry.Saved and Entry.Exported are to be set.
type Marks struct{ Saved, Exported []string }

// Query is the query of a request to PathMarks.
func (m Marks) Query() string { return url.Values{"saved": m.Saved, "exported": m.Exported}.Encode() }

// Marks returns the marks that are set in the listing.
func (l Listing) Marks() Marks {
	var m Marks
	for _, e := range l {
		if e.Saved {
			m.Saved = append(m.Saved, e.ID)
		}
		if e.Exported {
			m.Exported = append(m.Exported, e.ID)
		}
	}
	return m
}

// Marked returns the listing with the marks set. Keys that are not listed are ignored.
func (l Listing) Marked(m Marks) Listing {
	l = slices.Clone(l)
	for i, e := range l {
		l[i].Saved = e.Saved || slices.Contains(m.Saved, e.ID)
		l[i].Exported = e.Exported || slices.Contains(m.Exported, e.ID)
	}
	return l
}

// ExportCommand is the advice for a key that has never been exported. The file has the key's name, because the shell
// overwrites it: keyring.json may be the server's own ring, or the last export of a dropped key.
func ExportCommand(id string) string { return "(umask 077; holt keys export > keys-" + id + ".json)" }
