package consensus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// identityFile records which server and cluster a data directory belongs to.
const identityFile = "identity.json"

// identity is the content of identityFile.
type identity struct {
	Cluster string `json:"cluster"`
	Server  string `json:"server"`
}

// claimDataDir records the identity in a data directory that has none. It fails with ErrForeign if the directory has a
// different one. The caller holds the store's lock.
func claimDataDir(dir string, mine identity) error {
	path := filepath.Join(dir, identityFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return mine.write(path)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	var theirs identity
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&theirs); err != nil {
		return fmt.Errorf("%w: %s: %v", ErrDamaged, path, err)
	}
	if theirs != mine {
		return fmt.Errorf("%w: %s belongs to server %q of cluster %q, but this is server %q of cluster %q",
			ErrForeign, dir, theirs.Server, theirs.Cluster, mine.Server, mine.Cluster)
	}
	return nil
}

func (i identity) write(path string) error {
	data, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return datadir.WriteFile(path, append(data, '\n'))
}
