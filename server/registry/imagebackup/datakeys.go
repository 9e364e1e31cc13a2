package imagebackup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/encryption"
)

const (
	wrappingPrefix = "key-"
	maxWrapping    = 4 << 10
)

// wrapping is a file that holds a data key, encrypted with one key of a cluster's ring. Both fields are IDs.
type wrapping struct{ dataKey, ringKey string }

func (w wrapping) name() string { return wrappingPrefix + w.dataKey + "-" + w.ringKey }

func (w wrapping) context() []byte { return []byte("holt image data key " + w.dataKey) }

// wrappings returns the wrappings that the directory had when it was listed.
func (d *directory) wrappings() (all []wrapping) {
	for name := range d.files {
		ids, hasPrefix := strings.CutPrefix(name, wrappingPrefix)
		dataKey, ringKey, _ := strings.Cut(ids, "-")
		if hasPrefix && isKeyID(dataKey) && isKeyID(ringKey) {
			all = append(all, wrapping{dataKey, ringKey})
		}
	}
	return all
}

// openKeys reads the wrappings of the ring's keys. It skips a damaged one, but fails if it cannot read one, because the
// caller would otherwise create a second data key and upload everything again.
func (d *directory) openKeys(ctx context.Context, ring encryption.Ring) error {
	for _, w := range d.wrappings() {
		if !ring.Has(w.ringKey) {
			continue
		}
		sealed, err := d.Read(ctx, w.name(), maxWrapping)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the leader has just removed it
		}
		if err != nil {
			return err
		}
		var dataKey encryption.Ring
		plain, err := ring.Only(w.ringKey).Open(sealed, w.context())
		if err == nil && json.Unmarshal(plain, &dataKey) == nil && dataKey.Primary() == w.dataKey {
			d.dataKeys[w.dataKey] = dataKey
			d.opened[w.name()] = true
		}
	}
	return nil
}

// wrapKeys lets each key of the ring open each data key that has been opened.
func (d *directory) wrapKeys(ctx context.Context, ring encryption.Ring) error {
	for _, dataKey := range d.dataKeys {
		if err := d.wrap(ctx, dataKey, ring); err != nil {
			return err
		}
	}
	return nil
}

// wrap writes the wrappings of a data key that are missing or damaged.
func (d *directory) wrap(ctx context.Context, dataKey, ring encryption.Ring) error {
	plain, err := json.Marshal(dataKey)
	if err != nil {
		return err
	}
	for _, id := range ring.IDs() {
		w := wrapping{dataKey.Primary(), id}
		if d.opened[w.name()] {
			continue
		}
		sealed, err := ring.Only(id).Seal(plain, w.context())
		if err != nil {
			return err
		}
		if err := d.Write(ctx, w.name(), sealed); err != nil {
			return err
		}
		d.opened[w.name()] = true
	}
	return nil
}

// writingKey returns the data key for new files, and creates one if none has been opened. If there are several, all writers
// choose the same. For the zero Ring, it returns the zero Ring, which stands for no encryption.
func (d *directory) writingKey(ctx context.Context, ring encryption.Ring) (encryption.Ring, error) {
	if ring.Primary() == "" {
		return encryption.Ring{}, nil
	}
	if len(d.dataKeys) > 0 {
		ids := slices.Sorted(maps.Keys(d.dataKeys))
		return d.dataKeys[ids[0]], nil
	}
	dataKey, err := encryption.NewRing(time.Now())
	if err != nil {
		return encryption.Ring{}, err
	}
	if err := d.wrap(ctx, dataKey, ring); err != nil {
		return encryption.Ring{}, err
	}
	d.dataKeys[dataKey.Primary()] = dataKey
	return dataKey, nil
}

// removeWrappingsExcept removes the wrappings for all keys but the kept ones. It leaves a data key alone unless a kept key
// is known to open it.
func (d *directory) removeWrappingsExcept(ctx context.Context, kept []string) error {
	for _, w := range d.wrappings() {
		opensDataKey := func(id string) bool { return d.opened[wrapping{w.dataKey, id}.name()] }
		if slices.Contains(kept, w.ringKey) || !slices.ContainsFunc(kept, opensDataKey) {
			continue
		}
		if err := d.Delete(ctx, w.name()); err != nil {
			return err
		}
	}
	return nil
}

// explainMissingKey returns the error for a file whose data key has not been opened.
func (d *directory) explainMissingKey(f blobFile) error {
	var ids []string
	for _, w := range d.wrappings() {
		if w.dataKey == f.dataKey {
			ids = append(ids, w.ringKey)
		}
	}
	if len(ids) == 0 {
		return fmt.Errorf("%w %s%s-*, which holds the key of %s", errNotStored, wrappingPrefix, f.dataKey, f.name)
	}
	slices.Sort(ids)
	return fmt.Errorf("%w %s: pass --keyring with an export that has the key %s", errNoKey, f.name, strings.Join(ids, " or "))
}
