package keyring

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/consensus"
)

// File is the name of the ring file in a server's data directory, unless it is kept elsewhere.
const File = "keyring.json"

// ErrNoFile means that the ring file does not exist.
var ErrNoFile = errors.New("the key ring is missing")

// Load reads the ring file, which may be an export. It fails with ErrNoFile if the file does not exist.
func Load(path string) (encryption.Ring, error) {
	file, err := readFile(path)
	return file.Ring, err
}

// HasRecoveryKey reports whether the ring file is an export with a recovery key. A server never uses that key, and never removes
// it either, because the file may be the user's only copy.
func HasRecoveryKey(path string) bool {
	file, err := readFile(path)
	return err == nil && len(file.RecoveryKeys) > 0
}

func readFile(path string) (recoverykey.Export, error) {
	var file recoverykey.Export
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return recoverykey.Export{}, fmt.Errorf("%w: %s: the data directory cannot be decrypted without it. %s", ErrNoFile, path, Advice(path))
	}
	if err == nil {
		err = json.Unmarshal(data, &file)
	}
	if err != nil {
		return recoverykey.Export{}, fmt.Errorf("read the key ring %s: %w", path, err)
	}
	return file, nil
}

// WithAdvice adds the next step to an error that says that Raft's files need a key which the ring at path lacks.
func WithAdvice(err error, path string) error {
	if errors.Is(err, consensus.ErrMissingKey) {
		return fmt.Errorf("%w. The key ring is %s. %s", err, path, Advice(path))
	}
	return err
}

// Advice tells the user how to recover from a missing key.
func Advice(path string) string {
	return "Restore " + path + " from a copy that has the key, or from the output of `holt keys export`, if you saved it while the key was in use. " +
		"With a recovery key, `holt keys unseal` gets the key from a backup. " +
		"Alternatively, but only if other servers have the cluster's state, move the data directory aside and start with --join and a token"
}

// Found returns the ring for a server that creates or joins a cluster, and saves it. The ring has the keys of granted
// first, followed by any keys that are already in the file, so users can supply their own ring. If there are no keys at
// all, Found creates one. If the ring cannot be saved, the caller must not use it.
func Found(path string, granted encryption.Ring, now time.Time) (encryption.Ring, error) {
	own, err := Load(path)
	if err != nil && !errors.Is(err, ErrNoFile) {
		return encryption.Ring{}, err
	}
	ring, err := granted.With(own)
	if err == nil && ring.Primary() == "" {
		ring, err = encryption.NewRing(now)
	}
	if err != nil {
		return encryption.Ring{}, err
	}
	return ring, save(path, ring)
}

// save replaces the ring in the ring file durably, and keeps the file's recovery keys. It overwrites a file that is damaged.
func save(path string, ring encryption.Ring) error {
	file, err := readFile(path)
	if _, isUnreadable := errors.AsType[*fs.PathError](err); isUnreadable {
		return fmt.Errorf("save the key ring: %w", err)
	}
	file.Ring = ring
	data, err := json.Marshal(file)
	if err == nil {
		err = datadir.WriteFile(path, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("save the key ring: %w", err)
	}
	return nil
}
