package reset

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	keyringFile = "keyring.json"
	// keptKeysPattern matches the copies of the key ring. A copy must not keep the ring's name, because a later server in
	// the same directory would adopt it and drop the keys that its own cluster does not list.
	keptKeysPattern = "keyring-????????.json"
	keptKeysReason  = "backups need these keys, including backups in S3 and on other machines; delete the file once you have a copy"
)

// planKeys keeps a copy of the key ring that the reset deletes. Backups that need the keys may exist anywhere, and this
// machine cannot know about them. A missing ring needs no copy, but an unreadable one is an error.
func planKeys(p *plan, server machine.Role) error {
	lock, err := os.Lstat(server.Path("lock"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("nothing was removed, because the server's data directory cannot be examined: %w", err)
	}
	if err != nil || !lock.Mode().IsRegular() { // the directory is not Holt's, so the reset deletes nothing in it
		return nil
	}
	ring, err := os.ReadFile(server.Path(keyringFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("nothing was removed, because the encryption keys for backups cannot be saved: %w", err)
	}
	sum := sha256.Sum256(ring) // the keys of an earlier cluster keep their own file
	kept := server.Path(fmt.Sprintf("keyring-%x.json", sum[:4]))
	if !machine.Exists(kept) { // also if it cannot be examined; an existing copy is listed by the directory's survey
		p.keep("%s: %s", kept, keptKeysReason)
	}
	p.add("Copy the keys, because this server may be the only one that has them", []string{kept}, func(context.Context) error {
		// Prefer a hard link. It works on a full disk, and includes any keys that were rotated in since the plan was made.
		// If linking fails, write a copy instead. An existing file is from an earlier run, and counts as success.
		if err := os.Link(server.Path(keyringFile), kept); err != nil && !errors.Is(err, fs.ErrExist) {
			return datadir.WriteFile(kept, ring)
		}
		return datadir.Sync(server.Path(""))
	})
	return nil
}
