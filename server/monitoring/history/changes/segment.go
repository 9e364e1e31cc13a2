package changes

import (
	"hash/maphash"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
)

const (
	segmentBytes = 64 << 10
	blockBytes   = 4 << 10
	maxGuards    = 16
)

// segment describes one file of a stream, so that a query opens only the files that it needs. A published segment never changes.
type segment struct {
	stream
	number uint64
	size   int
	// ring opens the file, even after the cluster has dropped the key.
	ring encryption.Ring
	// closed says that the file may end in a torn frame, so nothing is appended.
	closed bool

	oldest, newest time.Time
	first, last    uint64 // revisions
	types          typeSet
	// guards lists the distinct guards of the records. If it has maxGuards entries, it may be incomplete.
	guards []unique.Handle[string]
	// names has the resource, name, app, node and users of each record.
	names bloom
}

// index adds lines to the description.
func (s *segment) index(lines string) {
	var r record
	for line := range strings.Lines(lines) {
		r.parse(line)
		if s.oldest.IsZero() {
			s.oldest = r.Time
			s.first = r.revision
		}
		s.oldest = earlier(s.oldest, r.Time)
		s.newest = later(s.newest, r.Time)
		s.first = min(s.first, r.revision)
		s.last = max(s.last, r.revision)
		s.types |= setOf(r.Type)
		if guard := unique.Make(r.guard()); len(s.guards) < maxGuards && !slices.Contains(s.guards, guard) {
			s.guards = append(slices.Clip(s.guards), guard)
		}
		sender, actingAs := holtapi.SplitUser(r.User)
		for _, name := range []string{r.Resource, r.Name, r.App, r.Node, r.User, sender, actingAs} {
			s.names.add(name)
		}
	}
}

// onDisk is the size of the file's blocks.
func (s *segment) onDisk() int { return (s.size + blockBytes - 1) / blockBytes * blockBytes }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// bloom is a Bloom filter of names. It always contains the empty name.
type bloom [32]uint64

var bloomSeed = maphash.MakeSeed()

func (b *bloom) place(name string) (word *uint64, bits uint64) {
	h := maphash.String(bloomSeed, name)
	return &b[h>>32%uint64(len(b))], 1<<(h%64) | 1<<(h>>6%64) | 1<<(h>>12%64)
}

func (b *bloom) add(name string) {
	word, bits := b.place(name)
	*word |= bits
}

func (b *bloom) mayHave(name string) bool {
	word, bits := b.place(name)
	return name == "" || *word&bits == bits
}
