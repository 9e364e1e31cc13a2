package changes

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unique"

	"k8s.io/apimachinery/pkg/util/json"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth/rights"
)

// maxAnswerDiffs bounds the diffs of one Page, in bytes.
const maxAnswerDiffs = 1 << 20

// search answers one query for one user. It keeps only the newest matches.
type search struct {
	query
	view fsm.View
	may  rights.May
	// named is the query's object, which the user may read.
	named fsm.Key

	found []*record
	// cut is the newest match that does not fit into the answer.
	cut *record
}

// search reads the newest files first, and stops when older files cannot change the answer.
func (h *History) search(ctx context.Context, s *search) (holtapi.HistoryPage, error) {
	expiry := time.Now().Add(-retention)
	s.since = later(s.since, expiry)
	buffers, segments := h.journal.sources(s.since)
	for _, streams := range buffers {
		for from, b := range streams {
			if s.needs(b.newest) && s.covers(from) {
				s.scan(from, b.lines)
			}
		}
	}
	segments = slices.DeleteFunc(segments, func(file *segment) bool { return !s.mayMatch(file) })
	slices.SortFunc(segments, func(a, b *segment) int { return cmp.Or(b.newest.Compare(a.newest), cmp.Compare(b.last, a.last)) })
	for _, file := range segments {
		if !s.needs(file.newest) || ctx.Err() != nil {
			break
		}
		if s.covers(file.stream) && s.mayReadSome(file) {
			s.scan(file.stream, h.lines(file, s.oldestNeeded()))
		}
	}
	p := h.journal.position()
	return s.page(later(p.Begins, expiry), p.Gaps), ctx.Err()
}

// lines reads a file, which the archive may extend, replace or remove meanwhile. If the file is damaged, it returns the
// lines before the damage, and records a gap unless the archive's own work explains the error.
func (h *History) lines(file *segment, since time.Time) []string {
	c, err := h.directory.read(file.ring, file.number, since)
	// The archive may have encrypted the file with a newer key, so read it again. Only the second error counts.
	if errors.Is(err, encryption.ErrUnknownKey) {
		c, err = h.directory.read(h.cfg.Keys.Ring(), file.number, since)
	}
	beingAppended := errors.Is(err, errTorn) && c.size > file.size
	if err != nil && !beingAppended && !file.closed {
		lost := gap{file.stream, file.oldest, file.newest, reasonDamage}
		_, current := h.journal.sources(file.newest)
		if slices.Contains(current, file) && !slices.ContainsFunc(h.journal.position().Gaps, lost.within) {
			h.cfg.Log.Warn("cannot read a file in the history of changes", "file", h.directory.path(file.number), "error", err)
			h.journal.addGap(lost)
		}
	}
	return slices.Collect(strings.Lines(string(c.lines)))
}

func (s *search) oldestNeeded() time.Time {
	if s.cut != nil {
		return s.cut.Time
	}
	return s.since
}

func (s *search) needs(t time.Time) bool { return !t.Before(s.oldestNeeded()) }

// covers reports whether the query concerns a stream. No query concerns the predecessor of a recreated namespace.
func (s *search) covers(from stream) bool {
	if !selects(s.Namespace, from.Namespace) || s.types&from.Class == 0 {
		return false
	}
	uid, exists := namespaceUID(s.view, from.Namespace)
	return !exists || uid == from.UID
}

func (s *search) mayList(resource string, in stream) bool {
	if s.may("list", fsm.Key{Resource: resource}) {
		return true
	}
	return resource != namespaces && s.may("list", fsm.Key{Resource: resource, Namespace: in.Namespace})
}

func (s *search) mayReadSome(file *segment) bool {
	return s.named.Name != "" || len(file.guards) == maxGuards ||
		slices.ContainsFunc(file.guards, func(guard unique.Handle[string]) bool { return s.mayList(guard.Value(), file.stream) })
}

func (s *search) mayRead(from stream, r *record) bool {
	key := fsm.Key{Resource: r.Resource, Namespace: r.Namespace, Name: r.Name}
	isNamedObject := r.Type != holtapi.ChangeEvent && s.named == key
	return isNamedObject || s.mayList(r.guard(), from)
}

func (s *search) scan(from stream, lines []string) {
	var r record
	for _, line := range slices.Backward(lines) {
		r.parse(line)
		if s.needs(r.Time) && s.matches(&r) && s.mayRead(from, &r) {
			s.keep(&r)
		}
	}
	size := 0
	for i, r := range s.found {
		size += len(r.diff)
		if size > maxAnswerDiffs {
			s.cutAt(i)
			break
		}
	}
}

// keep inserts a copy of the record, so that the answer does not hold whole files in memory.
func (s *search) keep(r *record) {
	i, duplicate := slices.BinarySearchFunc(s.found, r, newestFirst)
	if duplicate || s.cut != nil && newestFirst(r, s.cut) >= 0 {
		return
	}
	r.hideStoredVariables(s.view)
	if !s.fields {
		r.diff = ""
	}
	kept := new(record)
	kept.parse(r.line())
	s.found = slices.Insert(s.found, i, kept)
	if len(s.found) > s.limit {
		s.cutAt(s.limit)
	}
}

func (s *search) cutAt(i int) {
	s.cut = s.found[i]
	s.found = slices.Delete(s.found, i, len(s.found))
}

func (s *search) page(begins time.Time, gaps []gap) holtapi.HistoryPage {
	page := holtapi.HistoryPage{Begins: begins.UTC(), Changes: make([]holtapi.Change, len(s.found)), More: s.cut != nil}
	for i, r := range s.found {
		r.ID = r.id()
		if r.diff != "" {
			_ = json.Unmarshal([]byte(r.diff), &r.Fields) // encodeFields wrote it
		}
		page.Changes[i] = r.Change
	}
	for _, g := range gaps {
		if s.overlaps(g.From, g.Until) && s.needs(g.Until) && !g.Until.Before(begins) && s.mayKnow(g.stream) {
			page.Gaps = append(page.Gaps, g.shown(begins))
		}
		if g.Reason == reasonEvicted && g.Class == writes && s.Namespace != "" && s.mayKnow(g.stream) {
			page.Begins = later(page.Begins, g.Until.UTC())
		}
	}
	return page
}

// mayKnow reports whether the user may see the gaps of a stream.
func (s *search) mayKnow(of stream) bool {
	if of == (stream{}) {
		return true
	}
	if !s.covers(of) {
		return false
	}
	holdsNamedObject := s.named.Name != "" && s.named.Namespace == of.Namespace
	if holdsNamedObject || s.mayList(pods, of) {
		return true
	}
	return s.Resource != "" && s.mayList(s.Resource, of)
}
