package disk

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// preallocationStep is how much is allocated at once. On a nearly full disk, the steps that fit are kept.
	preallocationStep = 1 << 20
	// extentRecords bounds the part of a file's allocated bytes that holds the file system's own records.
	extentRecords = 256 << 10
)

// preallocation keeps blocks allocated behind the last page that bbolt uses. The file's size says nothing about them,
// because bbolt grows its file with truncate, which neither allocates nor frees blocks. So preallocation leaves the size alone.
type preallocation struct {
	path string
	end  int64 // the file has all blocks up to this offset; 0 until the first fill
}

// fill allocates at least target bytes behind the last used page. It returns how many there are, even if it fails. No
// write to the file may run concurrently.
func (p *preallocation) fill(target int64) (reserved int64, err error) {
	f, err := os.OpenFile(p.path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // no data was written
	used, err := usedBytes(f)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", p.path, err)
	}
	if p.end == 0 {
		if err := p.findEnd(f, used); err != nil {
			return 0, err
		}
	}
	p.end = max(p.end, used)
	for p.end-used < target {
		if err := datadir.Preallocate(f, p.end, preallocationStep); err != nil {
			return p.end - used, err
		}
		p.end += preallocationStep
	}
	return p.end - used, nil
}

// findEnd finds the blocks that an earlier process has allocated.
func (p *preallocation) findEnd(f *os.File, used int64) error {
	allocated, err := datadir.Allocated(f)
	if err != nil {
		return err
	}
	end := max(used, allocated-extentRecords)
	// A copied file may have holes. On a full disk, XFS rejects this call even if the file has all the blocks.
	if err := datadir.Preallocate(f, 0, end); err != nil && !datadir.IsFull(err) {
		return err
	}
	p.end = end
	return nil
}

// usedBytes returns the offset behind the last page that bbolt has ever used. That offset only grows, so the larger value
// of the two meta pages is the current one.
func usedBytes(f *os.File) (int64, error) {
	var used, offset int64
	for range 2 {
		meta := make([]byte, metaSum)
		if _, err := f.ReadAt(meta, offset+headerSize); err != nil {
			return 0, err
		}
		pageSize := int64(binary.NativeEndian.Uint32(meta[metaPageSize:]))
		used = max(used, pageSize*int64(readUint64(meta[metaPages:])))
		offset += pageSize
	}
	return used, nil
}
