package holtapi

import (
	"net/url"
	"slices"
	"time"
)

// KeyEntry names one of the cluster's keys.
type KeyEntry struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	// Saved says that holt snapshot save has written a backup with the key. Exported says that holt keys export has
	// printed the key.
	Saved    bool `json:"saved,omitempty"`
	Exported bool `json:"exported,omitempty"`
	// Sealed says that the key is stored with the backups, sealed to a recovery key.
	Sealed bool `json:"sealed,omitempty"`
}

// IsSafe reports whether the key would survive the loss of all servers.
func (e KeyEntry) IsSafe() bool { return e.Exported || e.Sealed }

// KeyListing is the cluster's keys, the primary one first. It holds no secret.
type KeyListing []KeyEntry

// IDs returns the keys' IDs.
func (l KeyListing) IDs() []string {
	var ids []string
	for _, e := range l {
		ids = append(ids, e.ID)
	}
	return ids
}

// KeyMarks names the keys for which the marks of a KeyEntry are to be set. Only the leader sets Sealed.
type KeyMarks struct{ Saved, Exported, Sealed []string }

// Query is the query of a request to PathKeyMarks.
func (m KeyMarks) Query() string {
	return url.Values{"saved": m.Saved, "exported": m.Exported}.Encode()
}

// Marks returns the marks that are set in the listing.
func (l KeyListing) Marks() KeyMarks {
	var m KeyMarks
	for _, e := range l {
		if e.Saved {
			m.Saved = append(m.Saved, e.ID)
		}
		if e.Exported {
			m.Exported = append(m.Exported, e.ID)
		}
		if e.Sealed {
			m.Sealed = append(m.Sealed, e.ID)
		}
	}
	return m
}

// Marked returns the listing with the marks set. Keys that are not listed are ignored.
func (l KeyListing) Marked(m KeyMarks) KeyListing {
	l = slices.Clone(l)
	for i, e := range l {
		l[i].Saved = e.Saved || slices.Contains(m.Saved, e.ID)
		l[i].Exported = e.Exported || slices.Contains(m.Exported, e.ID)
		l[i].Sealed = e.Sealed || slices.Contains(m.Sealed, e.ID)
	}
	return l
}

// KeyExportCommand is the advice for a key that is not safe. The file has the key's name, because
// keyring.json may exist already.
func KeyExportCommand(id string) string { return "holt keys export keys-" + id + ".json" }
