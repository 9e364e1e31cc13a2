package shadow

import (
	"bytes"
	"context"
	"fmt"
	"runtime"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// blockSize is the unit in which differences are written.
	blockSize = 4 << 10
	// smallFile is the size up to which copying is faster than cloning, which has to wait for the disk if the file is dirty.
	smallFile = 64 << 10
	// bufferSize is small enough for a worker's two buffers to stay in the processor's cache.
	bufferSize = 256 << 10
	// partSize limits one flush or clone, because neither can be canceled.
	partSize = 8 << 20
	// Even few cores get minWorkers, which keep the disk busy.
	minWorkers = 4
	maxWorkers = 8
)

var zeros [bufferSize]byte

// span is a range of a file, without end.
type span struct{ start, end int64 }

func (s span) size() int64 { return s.end - s.start }

// filePair is a regular file or a device, together with its copy.
type filePair struct {
	source, target int
	// size is the source's size at the start. Later growth is ignored, so that a growing file cannot keep the pass running.
	size     int64
	oldSize  int64 // of the target
	isDevice bool
	flush    bool
	clone    bool
}

// nextData returns the first data of the source at or after an offset, or an empty span at the end of the file.
func (f *filePair) nextData(offset int64) (span, error) {
	if f.isDevice || f.size <= smallFile {
		return span{offset, f.size}, nil
	}
	start, err := unix.Seek(f.source, offset, unix.SEEK_DATA)
	var end int64
	if err == nil {
		end, err = unix.Seek(f.source, start, unix.SEEK_HOLE)
	}
	if err == unix.ENXIO {
		return span{f.size, f.size}, nil
	}
	if err != nil {
		return span{}, fmt.Errorf("find the holes: %w", err)
	}
	if end <= start {
		return span{}, ErrChanged // a hole has appeared between the two calls
	}
	return span{min(start, f.size), min(end, f.size)}, nil
}

// copyContent makes the target's content equal to the source's. It writes nothing if they are equal, unless it clones.
func (p *pass) copyContent(f *filePair) error {
	defer p.meter.release()
	if err := p.reserveGrowth(f); err != nil {
		return err
	}
	if f.oldSize != f.size {
		if err := unix.Ftruncate(f.target, f.size); err != nil {
			return fmt.Errorf("set the size of the copy to %d bytes: %w", f.size, err)
		}
	}
	// The clones of one file would only wait for each other's lock.
	if f.size <= partSize || f.clone {
		return f.eachPart(p.ctx, func(part span) error { return p.copyPart(p.ctx, f, part, 0) })
	}

	group, ctx := errgroup.WithContext(p.ctx)
	parts := make(chan span)
	for worker := range min(max(runtime.GOMAXPROCS(0), minWorkers), maxWorkers) {
		group.Go(func() error {
			for part := range parts {
				if err := p.copyPart(ctx, f, part, worker); err != nil {
					return err
				}
			}
			return nil
		})
	}
	group.Go(func() error {
		defer close(parts)
		return f.eachPart(ctx, func(part span) error {
			select {
			case parts <- part:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	return group.Wait()
}

// reserveGrowth asks for the space of the data beyond the target's old end, if that may be much.
func (p *pass) reserveGrowth(f *filePair) error {
	if f.clone || f.isDevice || f.size-f.oldSize <= roomBatch {
		return nil
	}
	var growth int64
	for offset := f.oldSize; offset < f.size; {
		if err := p.ctx.Err(); err != nil {
			return err
		}
		data, err := f.nextData(offset)
		if err != nil {
			return err
		}
		growth += data.size()
		offset = data.end
	}
	// The first and the last block may be partial.
	return p.meter.reserve(growth + 2*blockSize)
}

// eachPart calls visit for the source's data, and clears the target wherever the source has a hole.
func (f *filePair) eachPart(ctx context.Context, visit func(span) error) error {
	for offset := int64(0); offset < f.size; {
		data, err := f.nextData(offset)
		if err != nil {
			return err
		}
		if err := f.clearHole(span{offset, data.start}); err != nil {
			return err
		}
		for offset = data.start; offset < data.end; {
			if err := ctx.Err(); err != nil {
				return err
			}
			length := min(data.end-offset, partSize-offset%partSize)
			if err := visit(span{offset, offset + length}); err != nil {
				return err
			}
			offset += length
		}
	}
	return nil
}

// clearHole punches a hole into the target, unless it already has one there.
func (f *filePair) clearHole(hole span) error {
	if hole.size() == 0 || hole.start >= f.oldSize {
		return nil
	}
	data, err := unix.Seek(f.target, hole.start, unix.SEEK_DATA)
	if err == unix.ENXIO || err == nil && data >= hole.end {
		return nil
	}
	return f.punch(hole)
}

func (f *filePair) punch(hole span) error {
	// Include all of the last block. It would otherwise stay allocated, and every pass would punch it again.
	length := hole.size()
	if hole.end == f.size {
		length += -f.size & (blockSize - 1)
	}
	if err := unix.Fallocate(f.target, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, hole.start, length); err != nil {
		return fmt.Errorf("punch a hole into the copy: %w", err)
	}
	return nil
}

func (p *pass) copyPart(ctx context.Context, f *filePair, part span, worker int) error {
	if f.flush {
		if err := p.flush(f, part); err != nil {
			return err
		}
	}
	if f.clone && p.cloning.Load() {
		err := unix.IoctlFileCloneRange(f.target, &unix.FileCloneRange{
			Src_fd:      int64(f.source),
			Src_offset:  uint64(part.start),
			Src_length:  uint64(part.size()),
			Dest_offset: uint64(part.start),
		})
		switch err {
		case nil:
			p.meter.advance(part.size())
			return nil
		case unix.EXDEV, unix.EOPNOTSUPP:
			p.cloning.Store(false) // before Linux 5.18, both files must be on the same mount
		case unix.EINVAL:
			// The file's size has changed, or its flags rule out a clone.
		default:
			return fmt.Errorf("create a reflink: %w", err)
		}
	}
	buffers := p.buffers[worker*2*bufferSize:]
	for offset := part.start; offset < part.end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		length := min(bufferSize, part.end-offset)
		if err := p.compareAndWrite(f, offset, buffers[:length], buffers[bufferSize:][:length]); err != nil {
			return err
		}
		p.meter.advance(length)
		offset += length
	}
	return nil
}

// compareAndWrite reads both files into the buffers, and writes the blocks that differ.
func (p *pass) compareAndWrite(f *filePair, offset int64, desired, actual []byte) error {
	n, err := readAt(f.source, desired, offset)
	if err != nil {
		return err
	}
	if n < len(desired) {
		return ErrChanged
	}
	if offset >= f.oldSize {
		actual = zeros[:len(desired)]
	} else {
		n, err := readAt(f.target, actual, offset)
		if err != nil {
			return fmt.Errorf("compare with the copy: %w", err)
		}
		clear(actual[n:])
	}
	if bytes.Equal(desired, actual) {
		return nil
	}
	for start := 0; start < len(desired); {
		action, end := nextRun(desired, actual, start)
		if err := p.apply(f, action, desired[start:end], offset+int64(start)); err != nil {
			return err
		}
		start = end
	}
	return nil
}

// blockAction is what a block of the target needs.
type blockAction int

const (
	keepBlock blockAction = iota
	punchBlock
	fillBlock // the target has zeros, which are most likely a hole
	overwriteBlock
)

// nextRun returns the action for the block at start, and the end of the blocks that need the same action.
func nextRun(desired, actual []byte, start int) (action blockAction, end int) {
	for end = start; end < len(desired); {
		blockEnd := min(end+blockSize, len(desired))
		next := actionFor(desired[end:blockEnd], actual[end:blockEnd])
		if end > start && next != action {
			break
		}
		action = next
		end = blockEnd
	}
	return action, end
}

func actionFor(desired, actual []byte) blockAction {
	switch {
	case bytes.Equal(desired, actual):
		return keepBlock
	case bytes.Equal(desired, zeros[:len(desired)]):
		return punchBlock
	case bytes.Equal(actual, zeros[:len(actual)]):
		return fillBlock
	}
	return overwriteBlock
}

func (p *pass) apply(f *filePair, action blockAction, data []byte, offset int64) error {
	length := int64(len(data))
	switch action {
	case keepBlock:
		return nil
	case punchBlock:
		return f.punch(span{offset, offset + length})
	}
	// Overwriting a block takes space too if a reflink shares it.
	if action == fillBlock || p.cloning.Load() {
		wholeBlocks := (length + blockSize - 1) / blockSize * blockSize
		if err := p.meter.take(wholeBlocks); err != nil {
			return err
		}
	}
	return writeAt(f.target, data, offset)
}
