package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
)

// bbolt's file format (internal/common in its source). Numbers are in the machine's byte order.
const (
	headerSize  = 16 // of a page: id 8, flags 2, count 2, overflow 4
	elementSize = 16 // branch: pos 4, key size 4, page 8; leaf: flags 4, pos 4, key size 4, value size 4
	bucketSize  = 16 // root page 8, sequence 8; a bucket without a root page is followed by its only page

	branchPage    = 0x01
	leafPage      = 0x02
	bucketElement = 0x01

	// Offsets within a meta page (page 0 or 1), counted from the end of its header.
	metaPageSize = 8
	metaRoot     = 16
	metaPages    = 40
	metaTxID     = 48
	metaSum      = 56
)

// checkPages checks every reachable page of the file before bbolt gets to use it. bbolt has checksums only for its two meta
// pages, silently falls back to the older one if the newer one is damaged, and crashes on some kinds of damage in a way
// that cannot be recovered. checkPages fails with an error of bbolt.Open, or with one that wraps ErrDamaged.
//
// A meta page is smaller than a disk sector, so an interrupted write leaves either the old or the new version intact, and a
// wrong checksum always means damage. bbolt packs a page without gaps, so a gap reveals elements that damage has hidden.
//
// checkPages also adds the keys of the stable store to stableKeys.
func checkPages(path string, stableKeys map[string]bool) error {
	// bbolt has no distinct error for a file that is too short. If Stat fails, bbolt.Open reports the problem.
	if info, err := os.Stat(path); err == nil && info.Size() < int64(2*os.Getpagesize()) {
		return fmt.Errorf("%w: %s is truncated: it ends before its second page", ErrDamaged, path)
	}
	// The shared lock keeps writers away.
	db, err := bbolt.Open(path, 0, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true})
	if err != nil {
		return err
	}
	// Both handles are read-only, so an error from closing them loses nothing.
	defer func() { _ = db.Close() }()
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	p := &pages{file: f, size: db.Info().PageSize, seen: map[uint64]bool{0: true, 1: true}}
	if err := p.check(); err != nil {
		return fmt.Errorf("%w: %s: %v", ErrDamaged, path, err)
	}
	return db.View(func(tx *bbolt.Tx) error {
		stable := tx.Bucket([]byte("conf")) // raft-boltdb's name
		if stable == nil {
			return nil
		}
		return stable.ForEach(func(key, _ []byte) error {
			stableKeys[string(key)] = true
			return nil
		})
	})
}

// pages walks and checks the pages of a bbolt file.
type pages struct {
	file  *os.File
	size  int
	count uint64 // the number of pages in use; later pages have not been written yet
	seen  map[uint64]bool
}

// check verifies both meta pages, and then the tree that the newer one points to.
func (p *pages) check() error {
	var root, newest uint64
	for id := range uint64(2) {
		page := make([]byte, p.size)
		if _, err := p.file.ReadAt(page, int64(id)*int64(p.size)); err != nil {
			return err
		}
		meta := page[headerSize:]
		sum := fnv.New64a()
		_, _ = sum.Write(meta[:metaSum]) // writing to a hash never fails
		if sum.Sum64() != readUint64(meta[metaSum:]) {
			return fmt.Errorf("meta page %d does not match its checksum", id)
		}
		if tx := readUint64(meta[metaTxID:]); tx >= newest {
			newest = tx
			root = readUint64(meta[metaRoot:])
			p.count = readUint64(meta[metaPages:])
		}
	}
	return p.checkTree(root, nil, nil)
}

// checkTree checks a page and the pages below it. Their keys must be at least low and less than high. A nil bound is
// ignored.
func (p *pages) checkTree(id uint64, low, high []byte) error {
	page, err := p.read(id)
	if err != nil {
		return err
	}
	if err := p.checkElements(page, low, high); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// read returns a page with its overflow pages. It fails if one of them was read before, because each page has only one
// parent.
func (p *pages) read(id uint64) ([]byte, error) {
	header := make([]byte, headerSize)
	if id >= p.count {
		return nil, fmt.Errorf("page %d does not exist", id)
	}
	if _, err := p.file.ReadAt(header, int64(id)*int64(p.size)); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	overflow := uint64(binary.NativeEndian.Uint32(header[12:]))
	if readUint64(header) != id || overflow >= p.count-id {
		return nil, fmt.Errorf("page %d has an invalid header: ID %d and %d overflow pages", id, readUint64(header), overflow)
	}
	for i := id; i <= id+overflow; i++ {
		if p.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		p.seen[i] = true
	}
	page := make([]byte, (overflow+1)*uint64(p.size))
	if _, err := p.file.ReadAt(page, int64(id)*int64(p.size)); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	return page, nil
}

// checkElements checks the elements of one page, and whatever they point to.
func (p *pages) checkElements(page, low, high []byte) error {
	flags := binary.NativeEndian.Uint16(page[8:])
	count := int(binary.NativeEndian.Uint16(page[10:]))
	isLeaf := flags == leafPage
	isBranch := flags == branchPage && count > 0
	if !isLeaf && !isBranch {
		return fmt.Errorf("invalid header: flags %#x and %d elements", flags, count)
	}

	all := make([]element, 0, count)
	next := headerSize + count*elementSize // the offset at which the next element's data must begin
	for i := range count {
		e, end, err := parseElement(page, i, next, isLeaf)
		if err != nil {
			return fmt.Errorf("element %d: %w", i, err)
		}
		tooLow := low != nil && bytes.Compare(e.key, low) < 0
		tooHigh := high != nil && bytes.Compare(e.key, high) >= 0
		notAscending := i > 0 && bytes.Compare(e.key, all[i-1].key) <= 0
		if tooLow || tooHigh || notAscending {
			return fmt.Errorf("element %d is out of order", i)
		}
		all = append(all, e)
		next = end
	}
	for i, e := range all {
		upper := high
		if i+1 < count {
			upper = all[i+1].key
		}
		if err := p.checkChildren(e, upper); err != nil {
			return err
		}
	}
	return nil
}

type element struct {
	key, value []byte
	bucket     bool
	page       uint64 // the child page; only for an element of a branch page
}

// parseElement reads element i, whose data must begin at the offset next. It also returns the offset at which the data
// ends.
func parseElement(page []byte, i, next int, leaf bool) (element, int, error) {
	at := headerSize + i*elementSize
	if at+elementSize > len(page) {
		return element{}, 0, errors.New("it is outside the page")
	}
	var e element
	raw := page[at:]
	fields := raw[:8] // position and size of the key
	valueSize := 0
	if leaf {
		kind := binary.NativeEndian.Uint32(raw)
		if kind > bucketElement {
			return e, 0, fmt.Errorf("invalid flags %#x", kind)
		}
		e.bucket = kind == bucketElement
		fields = raw[4:12]
		valueSize = int(binary.NativeEndian.Uint32(raw[12:]))
	} else {
		e.page = readUint64(raw[8:])
	}

	start := at + int(binary.NativeEndian.Uint32(fields))
	keySize := int(binary.NativeEndian.Uint32(fields[4:]))
	keyEnd := next + keySize
	end := keyEnd + valueSize
	if start != next || end > len(page) {
		return e, 0, fmt.Errorf("its %d bytes of data are at offset %d, but must be at offset %d and within the page",
			keySize+valueSize, start, next)
	}
	e.key = page[next:keyEnd]
	e.value = page[keyEnd:end]
	return e, end, nil
}

// checkChildren checks the page or bucket that an element points to, if any. The keys in a child page must be at least the
// element's key and less than upper.
func (p *pages) checkChildren(e element, upper []byte) error {
	switch {
	case e.page != 0:
		return p.checkTree(e.page, e.key, upper)
	case !e.bucket:
		return nil
	case len(e.value) < bucketSize:
		return errors.New("a bucket is truncated")
	}
	if root := readUint64(e.value); root != 0 {
		return p.checkTree(root, nil, nil)
	}
	inline := e.value[bucketSize:]
	if len(inline) < headerSize {
		return errors.New("a bucket is truncated")
	}
	return p.checkElements(inline, nil, nil)
}

func readUint64(b []byte) uint64 { return binary.NativeEndian.Uint64(b) }

// isNew reports whether the directory has no log yet. The log is the first file to be created, so if it is missing while
// other files exist, it was lost, and isNew fails with ErrDamaged.
func isNew(dir, path string) (bool, error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > 0 {
		return false, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		if e.Name() != filepath.Base(path) {
			return false, fmt.Errorf("%w: %s is missing or empty, although %s exists", ErrDamaged, path, e.Name())
		}
	}
	return true, nil
}
