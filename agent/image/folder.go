package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// storeDir is a store's directory. Its methods return the paths inside it.
type storeDir string

func (d storeDir) path(elem string) string { return filepath.Join(string(d), elem) }
func (d storeDir) tmp() string             { return d.path("tmp") }
func (d storeDir) layers() string          { return d.path("layers") }
func (d storeDir) images() string          { return d.path("images") }
func (d storeDir) mounts() string          { return d.path("mounts") }
func (d storeDir) imports() string         { return d.path("imports.json") }
func (d storeDir) salt() string            { return d.path("salt.json") }

func (d storeDir) record(id string) string {
	return filepath.Join(d.images(), strings.TrimPrefix(id, "sha256:")+".json")
}

func layerDirName(chainID string) string { return strings.TrimPrefix(chainID, "sha256:") }

func (d storeDir) layer(chainID string) string {
	return filepath.Join(d.layers(), layerDirName(chainID))
}

func (d storeDir) layerFS(chainID string) string { return filepath.Join(d.layer(chainID), "fs") }

// hasLayer reports whether a layer is unpacked. A layer that cannot be checked is an error, because an image is removed
// when one of its layers is missing.
func (d storeDir) hasLayer(chainID string) (bool, error) {
	_, err := os.Stat(d.layerFS(chainID))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, nil
}

// missingLayer returns the first of the layers that is not unpacked, or "" if all of them are.
func (d storeDir) missingLayer(chain []string) (string, error) {
	for _, id := range chain {
		exists, err := d.hasLayer(id)
		if err != nil {
			return "", err
		}
		if !exists {
			return id, nil
		}
	}
	return "", nil
}

func (d storeDir) layerInfo(chainID string) (layerInfo, error) {
	var info layerInfo
	data, err := os.ReadFile(filepath.Join(d.layer(chainID), "layer.json"))
	if err != nil {
		return info, err
	}
	if err := json.Unmarshal(data, &info); err != nil {
		return info, fmt.Errorf("layer %s: %w", chainID, err)
	}
	return info, nil
}

// clearTmp deletes work that a crash left unfinished.
func (d storeDir) clearTmp() error {
	entries, err := os.ReadDir(d.tmp())
	if err != nil {
		return fmt.Errorf("image store: %w", err)
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(d.tmp(), e.Name())); err != nil {
			return fmt.Errorf("image store: remove temporary files: %w", err)
		}
	}
	return nil
}

// writeJSON replaces a file atomically, so a killed process leaves either the old or the new content. A power cut before
// the next sync may leave an empty file, which readers treat as missing.
func (d storeDir) writeJSON(path string, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", filepath.Base(path), err)
	}
	opts := datadir.Options{Durability: datadir.SyncNone, Temp: filepath.Join(d.tmp(), "json-"), Unique: true}
	if err := datadir.Write(path, opts, datadir.Bytes(data)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
