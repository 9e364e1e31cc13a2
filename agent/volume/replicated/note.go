package replicated

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// note is what the next agent must know about a device. Without it, an agent reconnects, and trusts its copy only after that.
type note struct {
	Minor int `json:"minor"`
	// Link is the hash of the last Connect's addresses and secret.
	Link string `json:"link,omitempty"`
	Met  bool   `json:"met,omitempty"`
}

func hashOf(link drbd.Link) string {
	sum := sha256.Sum256(fmt.Append(nil, link))
	return hex.EncodeToString(sum[:16])
}

func (v *volume) notePath() string { return filepath.Join(v.m.cfg.Dir, v.name) }

func (v *volume) load() {
	data, err := os.ReadFile(v.notePath())
	if err = cmp.Or(err, json.Unmarshal(data, &v.note)); err != nil {
		v.log.Warn("the note about a DRBD device is unreadable; its record replaces it", "error", err)
	}
}

// remember changes the note. After an error, it is as it was.
func (v *volume) remember(change func(*note)) error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	next := v.note
	change(&next)
	if next == v.note {
		return nil
	}
	if other := v.m.owner(next.Minor); other != nil && other != v {
		return fmt.Errorf("the volume %s still has the port %d on this node", other.name, next.Minor)
	}
	data, err := json.Marshal(next)
	err = cmp.Or(err, os.MkdirAll(v.m.cfg.Dir, 0o700), datadir.Put(v.notePath(), data))
	if err == nil {
		v.note = next
	}
	return err
}
