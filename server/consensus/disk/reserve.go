package disk

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// reserveDiskDivisor limits the reserve to an eighth of a small disk.
	reserveDiskDivisor = 8
	// The disk is full when its free space is less than an eighth of the reserve, or less than minHeadroom.
	headroomDivisor = 8
	minHeadroom     = 1 << 20
	// refillAfter is how much the log may write before the reserve is refilled, whether or not anyone calls Refill.
	refillAfter = 2 << 20
	// commitOverhead estimates the inner pages that bbolt writes with every commit.
	commitOverhead = 32 << 10
)

// Pressure says how short of space a disk is. Servers send the numbers to each other, so they must never change.
type Pressure int

const (
	// NoPressure means that the disk has free space.
	NoPressure Pressure = 0
	// Full means that the log is being written to the reserve, or is about to be.
	Full Pressure = 1
	// ReserveLow means that the disk is full, and less than half of the reserve is left.
	ReserveLow Pressure = 2
)

// Space describes the disk at one moment. The zero value stands for a disk that has not been measured.
type Space struct {
	Pressure Pressure
	// Free is the space that is available to unprivileged users, and Size is the size of the disk, in bytes.
	Free, Size int64
	// Reserved is the space that the log can use when the disk is full.
	Reserved int64
}

// Reserve is disk space that only the log can use. It normally consists of preallocated blocks in the log's file, which no
// other process can take. Where preallocation promises nothing, it consists of spare files, which are deleted one by one
// just before the log needs their space.
//
// A Reserve does nothing until Keep is called. Any goroutine may use it.
type Reserve struct {
	log   *logFile
	space atomic.Pointer[Space]

	// These fields are guarded by log.writes.
	limit      int64 // 0 until Keep is called
	blocks     preallocation
	spare      spareFiles
	onlySpare  bool  // the file system does not support preallocation
	unmeasured int64 // the bytes written since the last refill
}

func newReserve(log *logFile) *Reserve {
	r := &Reserve{log: log, blocks: preallocation{path: log.path}, spare: spareFilesIn(filepath.Dir(log.path))}
	r.space.Store(&Space{})
	return r
}

// Keep starts keeping a reserve of limit bytes, or less on a small disk. Its errors are those of Refill.
func (r *Reserve) Keep(limit int64) error {
	return r.log.write(func() error {
		r.limit = limit
		cleanErr := r.spare.removeIncomplete()
		return errors.Join(cleanErr, r.refill())
	})
}

// Refill tops up the reserve and measures the disk. A full disk is not an error. After an error the log still works, but
// the reserve may be incomplete.
func (r *Reserve) Refill() error { return r.log.write(r.refill) }

// Space returns the latest measurement. It does not wait for the disk.
func (r *Reserve) Space() Space { return *r.space.Load() }

func (r *Reserve) isFull() bool { return r.Space().Pressure != NoPressure }

func (r *Reserve) measure() (Space, error) {
	free, size, err := datadir.Space(filepath.Dir(r.log.path))
	if err != nil {
		return Space{}, fmt.Errorf("measure the free disk space: %w", err)
	}
	return Space{Free: int64(free), Size: int64(size)}, nil
}

// refill is Refill for a caller that holds log.writes.
func (r *Reserve) refill() error {
	r.unmeasured = 0
	before, err := r.measure()
	if err != nil || before.Size == 0 { // some network file systems report no size
		return err
	}
	target := min(r.limit, before.Size/reserveDiskDivisor)
	headroom := max(target/headroomDivisor, minHeadroom)
	reserved, fillErr := r.fill(target, before.Free-headroom)
	space, err := r.measure()
	if err != nil {
		return err
	}
	space.Reserved = reserved

	if r.isFull() {
		headroom *= 2 // otherwise a disk near the limit would change its state with every write
	}
	outOfSpace := datadir.IsFull(fillErr)
	switch {
	case !outOfSpace && space.Free >= headroom:
		space.Pressure = NoPressure
	case reserved >= target/2:
		space.Pressure = Full
	default:
		space.Pressure = ReserveLow
	}
	r.space.Store(&space)
	if outOfSpace {
		return nil
	}
	return fillErr
}

// fill grows the reserve to target bytes, and returns its size even if it fails. Spare files take at most budget bytes, so
// that they do not take back the space that was just released.
func (r *Reserve) fill(target, budget int64) (reserved int64, err error) {
	if !r.onlySpare {
		reserved, err = r.blocks.fill(target)
		r.onlySpare = errors.Is(err, errors.ErrUnsupported)
	}
	if r.onlySpare {
		return r.spare.fill(target, budget)
	}
	if err != nil {
		return reserved, err
	}
	_, err = r.spare.fill(min(target, spareForStarts), budget)
	return reserved, err
}

// prepare makes room for a write of size bytes. The caller holds log.writes. Errors are dropped, because the write may
// succeed anyway, and the next Refill reports a lasting problem.
func (r *Reserve) prepare(size int64) {
	if r.limit == 0 {
		return
	}
	needed := 2*size + commitOverhead // bbolt leaves its pages half empty
	r.unmeasured += needed
	if r.unmeasured >= refillAfter {
		_ = r.refill()
	}
	if r.onlySpare {
		_ = r.spare.makeRoom(needed)
	}
}

// preallocateIn gives a copy of the log's file a reserve of its own. The caller holds log.writes, and assigns the result to
// r.blocks once the copy has replaced the file.
func (r *Reserve) preallocateIn(path string) (preallocation, error) {
	blocks := preallocation{path: path}
	var err error
	if r.limit > 0 && !r.onlySpare {
		_, err = blocks.fill(min(r.limit, r.Space().Size/reserveDiskDivisor))
	}
	blocks.path = r.log.path
	return blocks, err
}
