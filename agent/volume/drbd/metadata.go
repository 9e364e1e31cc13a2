package drbd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// MaxSize is the size of the largest image.
const MaxSize = 16 << 40

// Seed is the first state of a copy. The zero value is a copy that needs all blocks of its peer.
type Seed struct {
	// Generation names the content. Two copies that begin with the same number must begin with the same bytes.
	Generation uint64
	// Leads makes the copy UpToDate, and its peer Outdated.
	Leads bool
}

// The flags of the metadata, from the kernel's include/linux/drbd.h.
const (
	flagConsistent   = 1 << 0
	flagWasUpToDate  = 1 << 4
	flagPeerOutdated = 1 << 5
)

func (r Resource) metadata() string { return filepath.Join(filepath.Dir(r.Image), "drbd") }

func meta(r Resource, path string, command ...string) error {
	return diskimage.Run("drbdmeta", append([]string{"--force", strconv.Itoa(r.Minor), "v08", path, "flex-external"}, command...)...)
}

// metadataSize is a header and a log of 36 KiB, and a bit for each 4 KiB of the image.
func metadataSize(image int64) int64 { return (36<<10 + image>>15 + 1<<20) &^ (1<<20 - 1) }

// reserveMetadata allocates what an image needs. The rest of the file is a hole: the kernel cannot follow a file that grows.
func reserveMetadata(path string, image int64) error {
	if image > MaxSize {
		return fmt.Errorf("a replicated volume has at most %d TiB", MaxSize>>40)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if diskimage.Reserved(path) >= metadataSize(image) {
		return nil // XFS demands free space also for a range that is allocated
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, metadataSize(image)); err != nil {
		return fmt.Errorf("reserve %s: %w", path, err)
	}
	return f.Sync()
}

// prepareMetadata makes the metadata of a new copy, whole or not at all.
func prepareMetadata(r Resource) error {
	err := reserveMetadata(r.metadata(), r.Size)
	if !errors.Is(err, fs.ErrNotExist) || r.Seed == nil {
		return err
	}
	return datadir.Replace(r.metadata(), func(w io.Writer) error {
		f := w.(*os.File)
		if err := cmp.Or(f.Truncate(metadataSize(MaxSize)), reserveMetadata(f.Name(), r.Size)); err != nil {
			return err
		}
		if err := meta(r, f.Name(), "create-md"); err != nil || r.Seed.Generation == 0 {
			return err
		}
		dump := r.metadata() + ".txt"
		defer os.Remove(dump)
		if err := os.WriteFile(dump, r.Seed.dump(r.Size), 0o600); err != nil {
			return err
		}
		return meta(r, f.Name(), "restore-md", dump)
	})
}

// dump is in the format of drbdmeta dump-md. With the size in it, the first attach marks no block as changed.
func (s Seed) dump(size int64) []byte {
	flags := flagConsistent
	if s.Leads {
		flags |= flagWasUpToDate | flagPeerOutdated
	}
	// The lowest bit of a generation says "primary", and the number 4 says "just created".
	return fmt.Appendf(nil, `version "v08";
uuid { 0x%016X; %[2]s; %[2]s; %[2]s; flags 0x%08X; }
la-size-sect %d; bm-byte-per-bit 4096; device-uuid %[2]s; la-peer-max-bio-size 0; al-stripes 1; al-stripe-size-4k 8;
bm {}
`, s.Generation&^1|8, "0x0000000000000000", flags, size/512)
}
