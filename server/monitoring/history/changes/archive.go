package changes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

// archive moves the journal's records to the disk. It is the only writer of the files, and belongs to one goroutine.
type archive struct {
	*journal
	folder
	keys *encryption.Holder
	view func() fsm.View
	log  *slog.Logger

	lastNumber  uint64
	progressKey string // is empty until this process has saved the progress
	failing     bool
}

// run flushes until ctx ends, and then once more. ring opens the existing files.
func (a *archive) run(ctx context.Context, ring encryption.Ring) {
	a.load(ring)
	close(a.loaded)
	for sleep.OrWake(ctx, flushEvery, a.filling) {
		a.report(cmp.Or(a.flush(), a.tidy(func() bool { return ctx.Err() != nil || len(a.filling) > 0 })))
	}
	a.report(cmp.Or(a.flush(), a.tidy(func() bool { return false })))
	p := a.position()
	p.Stopped, p.Bytes = true, a.size()
	a.report(a.save(a.keys.Ring(), p))
}

func (a *archive) size() (bytes int) {
	for _, s := range a.segments {
		bytes += s.size
	}
	return bytes
}

// report logs the first of a series of failures.
func (a *archive) report(err error) {
	if err != nil && !a.failing {
		a.log.Warn("the history of changes cannot be written, and gets a gap; check the disk", "error", err)
	}
	a.failing = err != nil
}

// load indexes the files. Nothing else uses the journal yet.
func (a *archive) load(ring encryption.Ring) {
	entries, err := os.ReadDir(a.dir)
	if !os.IsNotExist(err) {
		a.report(err)
	}
	slices.SortStableFunc(entries, func(x, y os.DirEntry) int { return len(x.Name()) - len(y.Name()) }) // by number
	var damage error
	for _, e := range entries { // progressFile is first
		if number, err := strconv.ParseUint(e.Name(), 10, 63); err == nil {
			a.lastNumber, damage = max(a.lastNumber, number), cmp.Or(damage, a.loadFile(ring, number))
		} else if strings.HasSuffix(e.Name(), datadir.HalfSuffix) {
			a.report(os.Remove(filepath.Join(a.dir, e.Name())))
		}
	}
	if p := a.progress; damage == nil && p.Stopped && a.size() < p.Bytes {
		damage = errors.New("a file is missing or cut short")
		a.addGap(gap{From: p.Begins, Until: p.Seen, Reason: reasonDamage})
	}
	if damage != nil {
		a.log.Warn("a part of the history of changes is unreadable, and is dropped", "folder", a.dir, "error", damage)
	}
	a.resume()
}

// resume makes the progress fit the segments.
func (a *archive) resume() {
	p := &a.progress
	p.Begins = cmp.Or(p.Begins, time.Now())
	for _, s := range a.segments { // after a crash, the segments may be ahead of progressFile
		p.Stopped = p.Stopped && s.last <= p.Revision
		p.Begins = earlier(p.Begins, s.oldest)
		p.Revision = max(p.Revision, s.last)
	}
	if p.Revision > 0 && !p.Stopped { // a power cut may have taken the last flush too
		a.addGap(gap{From: later(p.Begins, p.Seen.Add(-flushEvery)), Until: time.Now(), Reason: reasonCrash})
	}
}

// loadFile keeps the readable part of a file.
func (a *archive) loadFile(ring encryption.Ring, number uint64) error {
	c, err := a.read(ring, number, time.Time{})
	if number == progressFile {
		return cmp.Or(err, json.Unmarshal(c.head, &a.progress))
	}
	s := &segment{number: number, size: c.size, ring: ring}
	if c.key != ring.Primary() {
		s.ring = ring.Only(c.key)
	}
	err = cmp.Or(err, json.Unmarshal(c.head, &s.stream))
	s.index(string(c.lines))
	if s.Class == failures {
		a.faults.replay(s.stream, string(c.lines))
	}
	if len(c.lines) == 0 {
		err = cmp.Or(err, errTorn)
	}
	a.segments = append(a.segments, s)
	if err != nil {
		s.closed = true
		a.addGap(gap{s.stream, s.newest, time.Now(), reasonDamage})
		a.report(a.replace(s, string(c.lines)))
	}
	return err
}

// flush appends the pending lines, and then saves the progress. It leaves the disk alone if nothing is new.
func (a *archive) flush() error {
	ring := a.keys.Ring()
	p := a.position()
	dirty := false
	a.locked(func() {
		a.writing = a.pending
		a.pending = map[stream]buffer{}
		a.pendingBytes = 0
		dirty = a.dirty
		a.dirty = false
	})
	defer a.locked(func() { a.writing = nil })
	if !dirty && a.progressKey == ring.Primary() {
		return nil
	}
	unprepared := a.prepare()
	failure := unprepared
	for s, b := range a.writing {
		lines := b.lines
		err := unprepared
		for len(lines) > 0 && err == nil {
			lines, err = a.write(ring, s, lines)
		}
		failure = cmp.Or(failure, err)
		if len(lines) > 0 {
			a.addGap(gapOf(s, lines, reasonDisk))
		}
	}
	p.Gaps = a.position().Gaps
	p.Stopped = false
	return cmp.Or(failure, a.save(ring, p))
}

func (a *archive) save(ring encryption.Ring, p progress) error {
	a.progressKey = ""
	data, err := a.firstFrame(ring, progressFile, p)
	if err == nil {
		err = datadir.Put(a.path(progressFile), data)
	}
	if err == nil {
		a.progressKey = ring.Primary()
	}
	return err
}

// write appends the lines that fit into one file, and returns the others.
func (a *archive) write(ring encryption.Ring, to stream, lines []string) (rest []string, err error) {
	const maxFirstFrame = 256
	before := a.open(ring, to, len(lines[0]))
	n := 0
	size := max(before.size, maxFirstFrame) + frameOverhead
	for ; n < len(lines) && size+len(lines[n]) <= segmentBytes; n++ {
		size += len(lines[n])
	}
	after := before
	data, err := a.extend(&after, strings.Join(lines[:n], ""))
	if err == nil {
		err = a.append(after.number, data)
	}
	switch {
	case err == nil:
		a.publish(&after)
		return lines[n:], a.evict()
	case before.size == 0:
		_ = os.Remove(a.path(before.number)) // the next start drops a torn file too
	default:
		before.closed = os.Truncate(a.path(before.number), int64(before.size)) != nil
		if before.closed {
			before.size = after.size
		}
		a.publish(&before)
	}
	return lines, err
}

// open returns the stream's last segment if that has room, and otherwise a new segment.
func (a *archive) open(ring encryption.Ring, of stream, room int) segment {
	for _, s := range slices.Backward(a.segments) {
		if s.stream != of {
			continue
		}
		if !s.closed && s.ring.Primary() == ring.Primary() && s.size+frameOverhead+room <= segmentBytes {
			if file, err := os.Stat(a.path(s.number)); err == nil && file.Size() == int64(s.size) {
				return *s
			}
		}
		break
	}
	a.lastNumber++
	return segment{stream: of, number: a.lastNumber, ring: ring}
}

func (a *archive) publish(s *segment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.IndexFunc(a.segments, func(old *segment) bool { return old.number == s.number }); i >= 0 {
		a.segments[i] = s
	} else {
		a.segments = append(a.segments, s)
	}
}
