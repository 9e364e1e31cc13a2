package repository

import (
	"bytes"
	"context"

	"github.com/holt-project/holt/internal/restic"
)

// UploadDump uploads a snapshot that has one file. The snapshot is stored only when the caller commits the session.
func (r Repository) UploadDump(ctx context.Context, credentials restic.Credentials, name string, content []byte) (_ *Session, snapshot string, _ error) {
	session := r.NewSession(Append)
	// Without --force, restic would read every snapshot in search of a parent, which is of no use for its standard input.
	args := []string{"backup", "--force", "--host", "holt", "--stdin", "--stdin-filename", name}
	summary, err := r.Restic.Run(ctx, restic.Command{Args: args, Repository: session, Credentials: credentials, Stdin: bytes.NewReader(content)})
	if failure := session.Failure(); err != nil && failure != nil {
		return nil, "", failure
	}
	return session, summary.Snapshot, err
}
