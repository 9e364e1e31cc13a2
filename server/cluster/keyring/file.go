package keyring

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// File is the name of the ring file in a server's data folder, unless it is kept elsewhere.
const File = "keyring.json"

// ErrNoFile says that there is no ring file, though something is sealed with its keys.
var ErrNoFile = errors.New("the key ring is not there")

// Load reads the ring file. It fails with ErrNoFile.
func Load(path string) (encryption.Ring, error) {
	var ring encryption.Ring
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ring, fmt.Errorf("%w: %s: without it the data folder cannot be read. %s", ErrNoFile, path, Advice(path))
	}
	if err == nil {
		err = json.Unmarshal(data, &ring)
	}
	if err != nil {
		return encryption.Ring{}, fmt.Errorf("the key ring %s: %w", path, err)
	}
	return ring, nil
}

// Advice is what to do about a key that is missing.
func Advice(path string) string {
	return "Put a ring that has the key there: a copy of the file " + path + ", or what `holt keys export` printed when the " +
		"key was in use; or, only if other servers have the state, move the data folder aside and start with --join and a token"
}

// Found returns the ring of a server that begins or joins a cluster, and keeps it in the file: what is there already, so
// that a ring can be brought from elsewhere, with the keys of granted, those first; a new one if both are empty.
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

// save replaces the ring file durably.
func save(path string, ring encryption.Ring) error {
	data, err := json.Marshal(ring)
	if err == nil {
		err = datadir.WriteFile(path, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("keep the key ring: %w", err)
	}
	return nil
}
