package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Contents is the catalog at one moment. Callers must not change it.
type Contents struct {
	// Backups and Repositories are indexed by their IDs and names.
	Backups      map[string]Backup
	Repositories map[string]Repository
	// Points are indexed by their IDs, and Lineages by the UIDs of their namespaces.
	Points   map[string]Point
	Lineages map[types.UID]Lineage
	// Unreadable has an error for each file of the catalog that is damaged.
	Unreadable []error

	byVolume, byRepository map[string][]Entry
	byNamespace            map[types.UID][]Point
}

// Entry is one backup of one volume.
type Entry struct {
	Backup Backup
	Volume Volume
	// Damaged says that the volume's repository is damaged, so a restore may fail.
	Damaged bool
}

// NewContents indexes backups and repositories.
func NewContents(backups map[string]Backup, repositories map[string]Repository) *Contents {
	c := &Contents{Backups: backups, Repositories: repositories, byVolume: map[string][]Entry{}, byRepository: map[string][]Entry{}}
	for _, backup := range slices.SortedFunc(maps.Values(backups), NewestFirst) {
		for _, volume := range backup.Volumes {
			entry := Entry{Backup: backup, Volume: volume, Damaged: repositories[volume.Repository].Damage != ""}
			c.byVolume[volume.Name] = append(c.byVolume[volume.Name], entry)
			c.byRepository[volume.Repository] = append(c.byRepository[volume.Repository], entry)
		}
	}
	return c
}

// NewestFirst orders backups.
func NewestFirst(a, b Backup) int {
	return cmp.Or(cmp.Compare(b.Sequence, a.Sequence), b.Taken.Compare(a.Taken), cmp.Compare(a.ID, b.ID))
}

// Volumes returns the names of the volumes that have backups, sorted.
func (c *Contents) Volumes() []string { return slices.Sorted(maps.Keys(c.byVolume)) }

// RepositoryNames returns the names of all repositories, sorted. That includes any whose own record is lost.
func (c *Contents) RepositoryNames() []string {
	names := slices.Concat(slices.Collect(maps.Keys(c.Repositories)), slices.Collect(maps.Keys(c.byRepository)))
	slices.Sort(names)
	return slices.Compact(names)
}

// In returns the backups that a repository holds, the newest first. For a repository of objects, each is an ObjectsEntry.
func (c *Contents) In(repository string) []Entry { return c.byRepository[repository] }

// Of returns the backups of a volume, the newest first.
func (c *Contents) Of(volume string) []Entry { return c.byVolume[volume] }

// Find returns a volume's part of a backup.
func (c *Contents) Find(id, volume string) (Entry, bool) {
	return c.newest(volume, func(e Entry) bool { return e.Backup.ID == id })
}

// LastGood returns the newest backup of a volume that is not known to be damaged.
func (c *Contents) LastGood(volume string) (Entry, bool) {
	return c.newest(volume, func(e Entry) bool { return !e.Damaged })
}

// At returns the backup that restores a volume to a time: the newest one that was not taken later. The zero time stands for
// now. The result is Damaged only if the volume has no other backup from that time or before.
func (c *Contents) At(volume string, at time.Time) (Entry, bool) {
	inTime := func(e Entry) bool { return at.IsZero() || !e.Backup.Taken.After(at) }
	if entry, ok := c.newest(volume, func(e Entry) bool { return inTime(e) && !e.Damaged }); ok {
		return entry, true
	}
	return c.newest(volume, inTime)
}

func (c *Contents) newest(volume string, matches func(Entry) bool) (Entry, bool) {
	entries := c.byVolume[volume]
	at := slices.IndexFunc(entries, matches)
	if at < 0 {
		return Entry{}, false
	}
	return entries[at], true
}
