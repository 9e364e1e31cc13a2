package replicated

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// note is what the next agent needs to know about a DRBD device. It is stored as a file in Config.Dir. If the note is lost,
// the agent reconnects to the peer, and does not trust its copy until then.
type note struct {
	Minor int `json:"minor"`
	// Link is the hash of the last Connect's addresses and secret.
	Link string `json:"link,omitempty"`
	// Met is true if the copy has met its peer since it was attached. See view.met.
	Met bool `json:"met,omitempty"`
}

func hashOf(link drbd.Link) string {
	sum := sha256.Sum256(fmt.Append(nil, link))
	return hex.EncodeToString(sum[:16])
}

func (v *volume) notePath() string { return filepath.Join(v.m.cfg.Dir, v.name) }

// load reads the note that the previous agent left. A note that cannot be read is only logged, because the next step
// rebuilds it from the record.
func (v *volume) load() {
	data, err := os.ReadFile(v.notePath())
	if err == nil {
		err = json.Unmarshal(data, &v.note)
	}
	if err != nil {
		v.log.Warn("cannot read the local state file of a DRBD device; recreating the file from the volume's VolumeCopies object", "error", err)
	}
}

// updateNote applies change to the note and saves it. If that fails, the note is left unchanged.
func (v *volume) updateNote(change func(*note)) error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	next := v.note
	change(&next)
	if next == v.note {
		return nil
	}
	if other := v.m.owner(next.Minor); other != nil && other != v {
		return fmt.Errorf("volume %s is still using port %d on this node", other.name, next.Minor)
	}
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(v.m.cfg.Dir, 0o700); err != nil {
		return err
	}
	if err := datadir.Put(v.notePath(), data); err != nil {
		return err
	}
	v.note = next
	return nil
}
