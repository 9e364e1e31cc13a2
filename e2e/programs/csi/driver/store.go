package driver

import (
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// store is the driver's folder.
type store struct {
	folder             string
	volumes, snapshots images
}

func openStore(folder string) (store, error) {
	for _, name := range []string{"volumes", "snapshots", "nodes", "faults"} {
		if err := os.MkdirAll(filepath.Join(folder, name), 0o755); err != nil {
			return store{}, err
		}
	}
	return store{folder, images(filepath.Join(folder, "volumes")), images(filepath.Join(folder, "snapshots"))}, nil
}

func (s store) nodeFile(id string) string {
	return filepath.Join(s.folder, "nodes", url.PathEscape(id))
}

// lock waits for the lock of an ID, which is one byte of a file. Closing the result unlocks it.
func (s store) lock(id string) (io.Closer, error) {
	f, err := os.OpenFile(filepath.Join(s.folder, "locks"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: int64(crc32.ChecksumIEEE([]byte(id))), Len: 1}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &lock); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// image is a volume or a snapshot. The exported fields are its record.
type image struct {
	id, stem string
	size     int64
	modified time.Time

	Source     string            `json:",omitempty"` // the volume of a snapshot
	Zones      []string          `json:",omitempty"`
	Parameters map[string]string `json:",omitempty"`
	Grow       bool              `json:",omitempty"` // the volume is larger than the source of its file system
	Node       string            `json:",omitempty"` // the node to which the volume is attached
	Targets    []string          `json:",omitempty"` // the paths at which the volume is published
}

func (i *image) file() string { return i.stem + ".img" }

func (i *image) save() error {
	data, err := json.Marshal(i)
	if err != nil {
		return err
	}
	if err := os.WriteFile(i.stem+".new", data, 0o644); err != nil {
		return err
	}
	return os.Rename(i.stem+".new", i.stem+".json")
}

// create writes the record and then the image, which has the content of source if that is not nil.
func (i *image) create(source *image) error {
	if err := i.save(); err != nil {
		return err
	}
	f, err := os.Create(i.stem + ".part")
	if err != nil {
		return err
	}
	defer f.Close()
	if source != nil {
		if err := copySparse(f, source.file()); err != nil {
			return err
		}
	}
	if err := f.Truncate(i.size); err != nil {
		return err
	}
	return os.Rename(f.Name(), i.file())
}

func copySparse(to *os.File, file string) error {
	from, err := os.Open(file)
	if err != nil {
		return err
	}
	defer from.Close()
	for end := int64(0); ; {
		start, err := from.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		} else if err != nil {
			return err
		}
		if end, err = from.Seek(start, unix.SEEK_HOLE); err != nil {
			return err
		}
		if _, err := io.Copy(io.NewOffsetWriter(to, start), io.NewSectionReader(from, start, end-start)); err != nil {
			return err
		}
	}
}

// images is a folder of volumes or of snapshots.
type images string

// named returns an image that need not exist.
func (f images) named(id string) *image {
	return &image{id: id, stem: filepath.Join(string(f), url.PathEscape(id))}
}

// get fails with the code NotFound if the image does not exist.
func (f images) get(id string) (*image, error) {
	i := f.named(id)
	info, err := os.Stat(i.file())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, status.Errorf(codes.NotFound, "%s has no %q", filepath.Base(string(f)), id)
	} else if err != nil {
		return nil, err
	}
	i.size = info.Size()
	i.modified = info.ModTime()
	data, err := os.ReadFile(i.stem + ".json")
	if err != nil {
		return i, ignoreNotFound(err) // a static volume starts without a record
	}
	return i, json.Unmarshal(data, i)
}

// list returns the images in the order of their files.
func (f images) list() ([]*image, error) {
	entries, err := os.ReadDir(string(f))
	if err != nil {
		return nil, err
	}
	var all []*image
	for _, entry := range entries {
		name, ok := strings.CutSuffix(entry.Name(), ".img")
		id, err := url.PathUnescape(name)
		if !ok || err != nil {
			continue
		}
		if i, err := f.get(id); err == nil {
			all = append(all, i)
		} else if !notFound(err) {
			return nil, err
		}
	}
	return all, nil
}

// remove succeeds if the image does not exist, and fails if a loop device has it.
func (f images) remove(id string) error {
	i := f.named(id)
	unused, err := openUnused(i.file())
	if err != nil {
		return ignoreNotFound(err)
	}
	defer unused.Close()
	return errors.Join(os.Remove(i.file()), ignoreNotFound(os.Remove(i.stem+".json")))
}

func notFound(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || status.Code(err) == codes.NotFound
}

func ignoreNotFound(err error) error {
	if notFound(err) {
		return nil
	}
	return err
}
