package drbd

import (
	"errors"
	"fmt"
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

// MetadataName is the name of the file beside a copy's image that holds its metadata.
const MetadataName = "drbd"

// Seed is the initial metadata of a copy. The zero value describes a copy that needs a full resync from its peer.
type Seed struct {
	// Generation identifies the content. Two copies that start with the same number must start with the same bytes.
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

func (r Resource) metadata() string { return filepath.Join(filepath.Dir(r.Image), MetadataName) }

func drbdmeta(r Resource, path string, command ...string) error {
	return diskimage.Run("drbdmeta", append([]string{"--force", strconv.Itoa(r.Minor), "v08", path, "flex-external"}, command...)...)
}

// createMetadata formats a new file, whose bitmap is already zeros. Unless it is told to skip the bitmap, drbd-utils 9.29 or
// newer writes those zeros, and so allocates the whole file.
func createMetadata(r Resource, path string) error {
	const skipBitmap = "--initialize-bitmap=skip"
	if drbdmeta(r, path, "create-md", skipBitmap) == nil {
		return nil
	}
	// The versions that lack the option leave the bitmap alone. Any other failure happens again, and is then returned.
	return drbdmeta(r, path, "create-md")
}

// metadataSize returns the size of an image's metadata: 36 KiB for the header and the activity log, plus one bit for each 4
// KiB of the image, rounded up to the next MiB.
func metadataSize(image int64) int64 { return (36<<10 + image>>15 + 1<<20) &^ (1<<20 - 1) }

// reserveMetadata allocates the part of the metadata file that an image of this size needs. The rest of the file is a hole.
// The file has its maximum length from the start, because the kernel would not notice if it grew.
func reserveMetadata(path string, image int64) error {
	if image > MaxSize {
		return fmt.Errorf("a replicated volume can be at most %d TiB", MaxSize>>40)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	// Reserved returns 0 if it cannot examine the file, and the space is then allocated again, which changes no content.
	if diskimage.Reserved(path) >= metadataSize(image) {
		return nil // XFS requires free space even to allocate a range that is already allocated
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, metadataSize(image)); err != nil {
		return fmt.Errorf("reserve %s: %w", path, err)
	}
	return f.Sync()
}

// prepareMetadata reserves space in the metadata file. If the file is missing and r has a Seed, it creates the file
// atomically.
func prepareMetadata(r Resource) error {
	err := reserveMetadata(r.metadata(), r.Size)
	if !errors.Is(err, fs.ErrNotExist) || r.Seed == nil {
		return err
	}
	return datadir.Write(r.metadata(), datadir.Options{}, func(f *os.File) error {
		if err := f.Truncate(metadataSize(MaxSize)); err != nil {
			return err
		}
		if err := reserveMetadata(f.Name(), r.Size); err != nil {
			return err
		}
		if err := createMetadata(r, f.Name()); err != nil {
			return err
		}
		if r.Seed.Generation == 0 {
			return nil
		}

		dump := r.metadata() + ".txt"
		defer os.Remove(dump) // a leftover dump is harmless
		if err := os.WriteFile(dump, r.Seed.dump(r.Size), 0o600); err != nil {
			return err
		}
		return drbdmeta(r, f.Name(), "restore-md", dump)
	})
}

// dump returns the seed in the format of drbdmeta dump-md. It includes the size, so that the first attach does not mark any
// block as changed.
func (s Seed) dump(size int64) []byte {
	flags := flagConsistent
	if s.Leads {
		flags |= flagWasUpToDate | flagPeerOutdated
	}
	// In a generation, the lowest bit means "primary" and the value 4 means "just created". Clearing that bit and setting 8
	// avoids both.
	return fmt.Appendf(nil, `version "v08";
uuid { 0x%016X; %[2]s; %[2]s; %[2]s; flags 0x%08X; }
la-size-sect %d; bm-byte-per-bit 4096; device-uuid %[2]s; la-peer-max-bio-size 0; al-stripes 1; al-stripe-size-4k 8;
bm {}
`, s.Generation&^1|8, "0x0000000000000000", flags, size/512)
}
