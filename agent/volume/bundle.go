package volume

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/sleep"
)

// maxFilesBytes limits the total size of the files in a pod's volumes. A pod can refer to a 1 MiB Secret any number of
// times, and the agent holds and writes every copy. Each file and each directory counts as one extra page.
const maxFilesBytes = 64 << 20

var errTooLarge = fmt.Errorf("the files of the pod's volumes exceed 64 MiB, counting an extra %d KiB for each file and directory: "+
	"project fewer keys, or put the data into an image", os.Getpagesize()>>10)

// file is one file of a volume.
type file struct {
	content []byte
	mode    os.FileMode
	// owner is the user ID of the file's owner. Nil means root.
	owner *int64
}

// bundle collects the files of one volume before they are written.
type bundle struct {
	set    *Set
	pod    *corev1.Pod
	volume string
	files  map[string]file // by their paths in the volume
	room   int             // how much of maxFilesBytes is left
	// next is when the files are to be gathered again.
	next time.Time
	// sharedAfter is as in request.
	sharedAfter time.Time
}

// rereadAfter ends on a beat, so that the pods of a node refresh their volumes in a few batches.
func rereadAfter(read time.Time) time.Time {
	return sleep.NextBeat(read.Add(rereadInterval), maxJitter)
}

// setUpFiles returns the setUp function for a volume type that consists of files. gather adds the files to a bundle, and
// medium creates their directory. The directory and the time of the next update are returned even with an error, because
// earlier files may still be usable.
func setUpFiles(medium func(dir string) error, gather func(context.Context, *bundle, request) error) setUpFunc {
	return func(ctx context.Context, r request) (string, time.Time, error) {
		b := &bundle{set: r.set, pod: r.pod, volume: r.volume.Name, files: map[string]file{}, next: rereadAfter(time.Now()),
			sharedAfter: r.sharedAfter}
		b.room = r.set.roomFor(b.volume)
		dir, err := r.home()
		if err != nil {
			return dir, b.next, err
		}
		if err := gather(ctx, b, r); err != nil {
			return dir, b.next, err
		}
		digest := b.digest()
		isRefresh := !r.sharedAfter.IsZero()
		if isRefresh && r.set.digests[b.volume] == digest && filled(dir) {
			return dir, b.next, nil // comparing the files themselves would take dozens of system calls
		}
		delete(r.set.digests, b.volume) // a write that fails may still have replaced the files
		if err := medium(dir); err != nil {
			return dir, b.next, err
		}
		r.set.sizes[b.volume] = r.set.roomFor(b.volume) - b.room
		if err := write(dir, b.files, fsGroup(r.pod)); err != nil {
			return dir, b.next, err
		}
		r.set.digests[b.volume] = digest
		return dir, b.next, nil
	}
}

// filesDigest identifies the paths and contents of a volume's files.
type filesDigest [sha256.Size]byte

func (b *bundle) digest() filesDigest {
	hash := sha256.New()
	for _, path := range slices.Sorted(maps.Keys(b.files)) {
		content := b.files[path].content
		fmt.Fprintf(hash, "%q %d\n", path, len(content))
		hash.Write(content)
	}
	return filesDigest(hash.Sum(nil))
}

// roomFor returns the bytes that the pod's other volumes leave.
func (s *Set) roomFor(volume string) int {
	room := maxFilesBytes + s.sizes[volume]
	for _, size := range s.sizes {
		room -= size
	}
	return room
}

func optionalMissing(err error, optional *bool) bool {
	return apierrors.IsNotFound(err) && optional != nil && *optional
}

// keys adds a file for each of the items, or for each key in data if there are no items.
func (b *bundle) keys(data map[string][]byte, items []corev1.KeyToPath, mode *int32, optional *bool) error {
	if len(items) == 0 {
		for key := range data {
			items = append(items, corev1.KeyToPath{Key: key, Path: key})
		}
	}
	for _, item := range items {
		content, ok := data[item.Key]
		if !ok && optional != nil && *optional {
			continue
		}
		if !ok {
			return problem.Errorf(problem.VolumeKeyMissing, "there is no key %q", item.Key)
		}
		if err := b.add(item.Path, content, item.Mode, mode); err != nil {
			return err
		}
	}
	return nil
}

// add adds a file with the first of the modes that is not nil. It replaces any earlier file with the same path.
func (b *bundle) add(path string, content []byte, modes ...*int32) error {
	clean := filepath.Clean(path)
	if !filepath.IsLocal(path) || strings.HasPrefix(clean, "..") || clean == "." {
		return fmt.Errorf("path %q leads outside the volume", path)
	}
	b.room -= len(content) + os.Getpagesize()*(1+strings.Count(clean, "/"))
	if b.room < 0 {
		return errTooLarge
	}
	f := file{content: content, mode: 0o644}
	for _, mode := range modes {
		if mode != nil {
			f.mode = os.FileMode(*mode) & 0o777
			break
		}
	}
	b.files[clean] = f
	return nil
}
