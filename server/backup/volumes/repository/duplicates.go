package repository

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/holt-project/holt/internal/restic"
)

// verifyDuplicates verifies the repository if its index lists any data twice, which is rare. A prune keeps an arbitrary one of
// the copies without reading it, so a node could otherwise destroy an earlier backup by uploading a false copy of its data.
func (r Repository) verifyDuplicates(ctx context.Context, credentials restic.Credentials) error {
	var blobs lineHashes
	command := restic.Command{Args: []string{"list", "blobs", "--no-lock"}, Credentials: credentials, Stdout: &blobs}
	if err := r.run(ctx, r.NewSession(Read), command); err != nil {
		return err
	}
	count := len(blobs.sums)
	slices.Sort(blobs.sums)
	if len(slices.Compact(blobs.sums)) == count {
		return nil
	}
	return r.Verify(ctx, credentials)
}

// lineHashes keeps a hash of each line that is written to it, because a repository can have millions of blobs.
type lineHashes struct {
	line maphash.Hash
	sums []uint64
}

func (l *lineHashes) Write(p []byte) (int, error) {
	for _, c := range p {
		_ = l.line.WriteByte(c) // it cannot fail
		if c == '\n' {
			l.sums = append(l.sums, l.line.Sum64())
			l.line.Reset()
		}
	}
	return len(p), nil
}
