//go:build linux

package volumearchive

import (
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// dataExtents returns at most limit extents that cover a file's data, and the size of that data. If the file has more
// extents, the result includes its smallest holes.
func dataExtents(f *os.File, size int64, limit int) (extents []extent, dataBytes int64, err error) {
	for at := int64(0); at < size; {
		next, err := nextExtent(f, at, size)
		if err != nil {
			return nil, 0, err
		}
		if next.length == 0 {
			break
		}
		extents = append(extents, next)
		dataBytes += next.length
		at = next.end()
		if len(extents) == 2*limit {
			extents = fillSmallestHoles(extents, limit)
		}
	}
	return fillSmallestHoles(extents, limit), dataBytes, nil
}

// nextExtent returns the first data at or after an offset, or an empty extent if the rest of the file is a hole.
func nextExtent(f *os.File, at, size int64) (extent, error) {
	start, err := f.Seek(at, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return extent{}, nil
	case errors.Is(err, unix.EINVAL): // a block device does not know its holes
		return extent{at, size - at}, nil
	case err != nil:
		return extent{}, err
	}
	end, err := f.Seek(start, unix.SEEK_HOLE)
	return extent{start, end - start}, err
}

// fillSmallestHoles joins neighboring extents until at most limit are left.
func fillSmallestHoles(extents []extent, limit int) []extent {
	excess := len(extents) - limit
	if excess <= 0 {
		return extents
	}
	holes := make([]int64, len(extents)-1)
	for i := range holes {
		holes[i] = extents[i+1].offset - extents[i].end()
	}
	slices.Sort(holes)
	// Fill the holes that are smaller than threshold, and as many of that very size as it takes.
	threshold := holes[excess-1]
	ties := excess - slices.Index(holes, threshold)
	joined := extents[:1]
	for _, e := range extents[1:] {
		last := &joined[len(joined)-1]
		hole := e.offset - last.end()
		if hole > threshold || hole == threshold && ties == 0 {
			joined = append(joined, e)
			continue
		}
		if hole == threshold {
			ties--
		}
		last.length = e.end() - last.offset
	}
	return joined
}
