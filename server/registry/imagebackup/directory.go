package imagebackup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup/location"
)

const (
	encryptedSuffix = ".enc"
	damagedSuffix   = ".damaged"
)

var (
	errNotStored = errors.New("the directory has no file")
	errNoKey     = errors.New("the key ring has none of the keys that encrypt")
)

// blobFile is one copy of a blob in a directory.
type blobFile struct {
	name, digest string
	// dataKey is the ID of the key that encrypts the file. It is empty for an unencrypted file.
	dataKey string
	// size is that of the blob, without the overhead of encryption. It is negative if the file cannot hold any blob.
	size int64
}

// fileOf returns the file in which a blob is stored with a data key, whose ID may be empty.
func fileOf(b images.Blob, dataKey string) blobFile {
	name := images.FileName(b.Digest)
	if dataKey != "" {
		name += "." + dataKey + encryptedSuffix
	}
	return blobFile{name: name, digest: b.Digest, dataKey: dataKey, size: b.Size}
}

// parseBlobFile returns false for a file that is not a blob.
func parseBlobFile(name string, size int64) (blobFile, bool) {
	rest, isEncrypted := strings.CutSuffix(name, encryptedSuffix)
	if !isEncrypted {
		digest, ok := images.DigestOf(name)
		return blobFile{name: name, digest: digest, size: size}, ok
	}
	base, dataKey, _ := strings.Cut(rest, ".")
	digest, ok := images.DigestOf(base)
	plainSize, err := encryption.PlainSize(size)
	if err != nil {
		plainSize = -1
	}
	return blobFile{name: name, digest: digest, dataKey: dataKey, size: plainSize}, ok && isKeyID(dataKey)
}

func isKeyID(text string) bool {
	_, err := hex.DecodeString(text)
	return err == nil && text != ""
}

func (f blobFile) blob() images.Blob { return images.Blob{Digest: f.digest, Size: f.size} }

// directory is a listing of an image directory, with the data keys that have been opened. It belongs to one goroutine, but
// several may read from it.
type directory struct {
	location.Location
	files map[string]location.File
	// blobs has the copies of each blob by its digest, the encrypted ones first.
	blobs map[string][]blobFile
	// dataKeys has the data keys by their ID.
	dataKeys map[string]encryption.Ring
	// opened has the names of the wrappings that are known to be intact.
	opened map[string]bool
}

func newDirectory(dir location.Location, files []location.File) *directory {
	d := &directory{Location: dir, files: map[string]location.File{}, blobs: map[string][]blobFile{},
		dataKeys: map[string]encryption.Ring{}, opened: map[string]bool{}}
	for _, file := range files {
		d.files[file.Key] = file
		if blob, ok := parseBlobFile(file.Key, file.Size); ok {
			d.add(blob)
		}
	}
	return d
}

// openDirectory lists a directory, and opens the data keys that the ring can open.
func openDirectory(ctx context.Context, dir location.Location, ring encryption.Ring) (*directory, error) {
	files, err := dir.List(ctx)
	if err != nil {
		return nil, err
	}
	d := newDirectory(dir, files)
	return d, d.openKeys(ctx, ring)
}

func (d *directory) otherCopies(f blobFile) []blobFile {
	return slices.DeleteFunc(slices.Clone(d.blobs[f.digest]), func(other blobFile) bool { return other.name == f.name })
}

func (d *directory) add(f blobFile) {
	copies := d.otherCopies(f)
	if f.dataKey == "" {
		d.blobs[f.digest] = append(copies, f)
	} else {
		d.blobs[f.digest] = slices.Insert(copies, 0, f)
	}
}

func (d *directory) canOpen(f blobFile) bool {
	_, hasKey := d.dataKeys[f.dataKey]
	return hasKey || f.dataKey == ""
}

func (d *directory) isMarkedDamaged(f blobFile) bool {
	_, marked := d.files[f.name+damagedSuffix]
	return marked
}

// usable returns the copies of a blob that should be readable, the encrypted ones first.
func (d *directory) usable(b images.Blob) []blobFile {
	return slices.DeleteFunc(slices.Clone(d.blobs[b.Digest]), func(f blobFile) bool {
		return f.size != b.Size || !d.canOpen(f) || d.isMarkedDamaged(f)
	})
}

// markDamaged records that a file could not be read back, so that the Uploader replaces it.
func (d *directory) markDamaged(ctx context.Context, f blobFile) error {
	return d.Write(ctx, f.name+damagedSuffix, nil)
}

func (d *directory) clearMarker(ctx context.Context, f blobFile) error {
	if !d.isMarkedDamaged(f) {
		return nil
	}
	if err := d.Delete(ctx, f.name+damagedSuffix); err != nil {
		return err
	}
	delete(d.files, f.name+damagedSuffix)
	return nil
}

// open returns the decrypted content of a file. The reader fails with errDamaged if that does not match the digest.
func (d *directory) open(ctx context.Context, f blobFile) (io.ReadCloser, error) {
	file, _, err := d.Get(ctx, f.name)
	if err != nil {
		return nil, err
	}
	var content io.Reader = wholeReader{file}
	if f.dataKey != "" {
		content, err = d.dataKeys[f.dataKey].NewReader(content, blobContext(f.digest))
		if err != nil {
			return nil, errors.Join(asDamage(err), file.Close())
		}
	}
	return readCloser{newCheckedReader(content, f.digest), file}, nil
}

// readBack reads a whole file, and checks it.
func (d *directory) readBack(ctx context.Context, f blobFile) error {
	content, err := d.open(ctx, f)
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = io.Copy(io.Discard, contextReader{ctx, content})
	return err
}

// tryCopies calls use for the copies of a blob until it succeeds, because only some of them may be intact.
func (d *directory) tryCopies(digest string, use func(blobFile) error) error {
	var failures error
	for _, f := range d.blobs[digest] {
		if !d.canOpen(f) {
			continue
		}
		err := use(f)
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, fmt.Errorf("%s: %w", f.name, err))
	}
	switch {
	case failures != nil:
		return failures
	case len(d.blobs[digest]) > 0:
		return d.explainMissingKey(d.blobs[digest][0])
	}
	return fmt.Errorf("%w %s", errNotStored, images.FileName(digest))
}

// put stores a blob, encrypted with the data key unless that is the zero Ring.
func (d *directory) put(ctx context.Context, b images.Blob, content io.Reader, dataKey encryption.Ring, spool spooler) (blobFile, error) {
	f := fileOf(b, dataKey.Primary())
	content = newCheckedReader(io.LimitReader(wholeReader{content}, b.Size), b.Digest)
	if f.dataKey != "" {
		encrypted, stop := encrypt(content, dataKey, blobContext(b.Digest))
		defer stop()
		content = encrypted
	}
	if err := putStream(ctx, d.Location, f.name, content, b.Size, spool); err != nil {
		return f, err
	}
	d.add(f)
	return f, d.clearMarker(ctx, f)
}

// blobContext binds an encrypted file to its blob.
func blobContext(digest string) []byte { return []byte("holt image blob " + digest) }

// blobFiles returns all copies of all blobs, sorted by name.
func (d *directory) blobFiles() (all []blobFile) {
	for _, copies := range d.blobs {
		all = append(all, copies...)
	}
	slices.SortFunc(all, func(a, b blobFile) int { return strings.Compare(a.name, b.name) })
	return all
}

// remove deletes a file, and then its marker.
func (d *directory) remove(ctx context.Context, f blobFile) error {
	if err := d.Delete(ctx, f.name); err != nil {
		return err
	}
	d.blobs[f.digest] = d.otherCopies(f)
	return d.clearMarker(ctx, f)
}

// countDamaged counts the blobs that have a damaged copy, and no other that can be opened.
func (d *directory) countDamaged() (count int64) {
	mayBeIntact := func(f blobFile) bool { return d.canOpen(f) && !d.isMarkedDamaged(f) }
	for _, copies := range d.blobs {
		if slices.ContainsFunc(copies, d.isMarkedDamaged) && !slices.ContainsFunc(copies, mayBeIntact) {
			count++
		}
	}
	return count
}
