package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
)

// sealedKeysDir holds ring keys that are sealed to recovery keys, in files named RECOVERYKEY-KEY. It is in a cluster's directory
// in a location, and in a directory of saved images. Nothing ever deletes its files.
const sealedKeysDir = "_keys"

// StoreSealedKey stores a key that is sealed to a recovery key beside the backups in dir.
func StoreSealedKey(ctx context.Context, dir location.Location, recoveryKey, key string, sealed []byte) error {
	return dir.Sub(sealedKeysDir).Write(ctx, recoveryKey+"-"+key, sealed)
}

// OpenKeys returns the keys for the backups at address, which is a backup file, a location, a cluster's directory in one, or a
// directory of images. These are the export's own keys, and those that its recovery keys unseal there.
func OpenKeys(ctx context.Context, store s3.Config, address string, export recoverykey.Export) (encryption.Ring, error) {
	if len(export.RecoveryKeys) == 0 {
		return export.Ring, nil
	}
	search := sealedKeySearch{store: store, export: export}
	isDirectory, err := search.readFile(ctx, address)
	if err == nil && isDirectory {
		err = search.readLocation(ctx, address)
	}
	if err != nil {
		return encryption.Ring{}, fmt.Errorf("look for the keys that the recovery key opens: %w", err)
	}
	// A scheduled backup or the directory of images may be inside a cluster's directory. That is only a guess, and the
	// credentials need not allow it.
	cluster := parentOf(address)
	if !isDirectory {
		cluster = parentOf(cluster)
	}
	if dir, err := location.Open(store, cluster); err == nil {
		_ = search.readSealedKeys(ctx, dir)
	}
	return export.Unseal(search.found...), nil
}

func parentOf(address string) string {
	if rest, inBucket := strings.CutPrefix(address, s3.Scheme); inBucket {
		bucket, key, _ := strings.Cut(rest, "/")
		return s3.Scheme + bucket + path.Join("/", key, "..")
	}
	return filepath.Join(address, "..")
}

// sealedKeySearch collects sealed rings. None of them can be trusted until Export.Unseal has checked it.
type sealedKeySearch struct {
	store  s3.Config
	export recoverykey.Export
	found  [][]byte
}

// readFile reads the header of the backup at address, unless that is a directory.
func (s *sealedKeySearch) readFile(ctx context.Context, address string) (isDirectory bool, err error) {
	if !strings.HasPrefix(address, s3.Scheme) {
		info, err := os.Stat(address)
		if err != nil {
			return false, nil // the caller reports this when it opens the backup
		}
		if !info.Mode().IsRegular() { // reading from a pipe would take the header away from the caller
			return info.IsDir(), nil
		}
		file, err := os.Open(address)
		if err != nil {
			return false, err
		}
		s.readHeader(file)
		return false, nil
	}
	bucket, key, err := s.store.Open(address)
	if err != nil || key == "" || strings.HasSuffix(key, "/") {
		return true, err
	}
	content, _, err := bucket.Get(ctx, key)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	s.readHeader(content)
	return false, nil
}

// readHeader closes the file. It ignores a damaged one, which the caller reports if it needs that backup.
func (s *sealedKeySearch) readHeader(content io.ReadCloser) {
	defer content.Close()
	if file, err := Open(content); err == nil && file.SealedKeys != "" {
		s.found = append(s.found, []byte(file.SealedKeys))
	}
}

// readLocation reads the sealed keys of a directory, and those of each cluster in it.
func (s *sealedKeySearch) readLocation(ctx context.Context, address string) error {
	root, err := location.Open(s.store, address)
	if err != nil {
		return err
	}
	names, err := root.Directories(ctx)
	if err != nil {
		return err
	}
	if slices.Contains(names, sealedKeysDir) {
		return s.readSealedKeys(ctx, root)
	}
	for _, name := range names {
		if !location.IsClusterDir(name) {
			continue
		}
		if err := s.readCluster(ctx, root.Sub(name)); err != nil {
			return err
		}
	}
	return nil
}

// readCluster also reads the header of the newest backup, so that a restore survives the loss of the directory of sealed keys.
func (s *sealedKeySearch) readCluster(ctx context.Context, cluster location.Location) error {
	if err := s.readSealedKeys(ctx, cluster); err != nil {
		return err
	}
	backups, err := ListStored(ctx, cluster)
	if err != nil || len(backups) == 0 {
		return err
	}
	if content, _, err := cluster.Get(ctx, backups[0].Name); err == nil {
		s.readHeader(content)
	}
	return nil
}

func (s *sealedKeySearch) readSealedKeys(ctx context.Context, parent location.Location) error {
	dir := parent.Sub(sealedKeysDir)
	files, err := dir.Files(ctx)
	if err != nil {
		return err
	}
	for _, file := range files {
		isFor := func(key recoverykey.Key) bool { return strings.HasPrefix(file.Key, key.ID+"-") }
		if location.IsPartial(file.Key) || !slices.ContainsFunc(s.export.RecoveryKeys, isFor) {
			continue
		}
		sealed, err := dir.Read(ctx, file.Key, maxHeader)
		if err != nil {
			return err
		}
		s.found = append(s.found, sealed)
	}
	return nil
}
