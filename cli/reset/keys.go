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
	// keptKeysPattern matches the copies of the key ring. They have another name than the ring, because a later server in
	// the folder would take the ring over, and drop the keys that its own cluster does not list.
	keptKeysPattern = "keyring-????????.json"
	keptKeysReason  = "backups need these keys, also those in S3 and on other machines; delete the file once you have a copy"
)

// planKeys keeps a copy of the key ring that the reset deletes. Nothing on this machine tells where backups are.
func planKeys(p *plan, server machine.Role) error {
	if !isFile(server.Path("lock")) {
		return nil
	}
	ring, err := os.ReadFile(server.Path(keyringFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("nothing is removed, because the keys of the backups cannot be kept: %w", err)
	}
	sum := sha256.Sum256(ring) // the keys of an earlier cluster keep their own file
	kept := server.Path(fmt.Sprintf("keyring-%x.json", sum[:4]))
	if !machine.Exists(kept) { // otherwise the folder's survey lists it
		p.keep("%s: %s", kept, keptKeysReason)
	}
	p.add("Copy the keys, which no other server is sure to have", []string{kept}, func(context.Context) error {
		// A link needs no room on a full disk, and has the keys of a rotation that came after the list was made.
		if err := os.Link(server.Path(keyringFile), kept); err != nil && !errors.Is(err, fs.ErrExist) {
			return datadir.WriteFile(kept, ring)
		}
		return datadir.Sync(server.Path(""))
	})
	return nil
}
