package changes

import (
	"context"
	"log/slog"
	"os"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/fairness"
)

// stopTimeout bounds how long a stopping server waits for the disk.
const stopTimeout = 2 * time.Second

// Cluster reports whether this server's state is current.
type Cluster interface {
	Linearize(ctx context.Context) error
	Leader() (name, address string, self bool)
}

// Config configures a History.
type Config struct {
	// Dir belongs to the History. Off removes it, and records nothing.
	Dir       string
	Off       bool
	ClusterID string
	Keys      *encryption.Holder
	Kinds     *kinds.Registry
	Store     *fsm.Store
	Cluster   Cluster
	// Servers returns the members of Raft, and whether gossip considers each one alive.
	Servers func() map[string]bool
	Authz   auth.Rules
	Log     *slog.Logger
}

// History records the changes that one server sees, and serves holtapi.PathChanges.
type History struct {
	cfg       Config
	firstRing encryption.Ring
	journal   *journal
	directory directory
	gate      *fairness.Gate
}

// New returns a History. Call it before the key ring catches up with the cluster, because the files may be encrypted with
// a key that the cluster dropped while this server was down.
func New(c Config) *History {
	return &History{
		cfg:       c,
		firstRing: c.Keys.Ring(),
		journal:   newJournal(),
		directory: directory{dir: c.Dir, cluster: c.ClusterID},
		gate:      fairness.New(queryLimits),
	}
}

// Run records until ctx is canceled, and then saves the newest changes. The archive and the recorder handle their own
// failures, which leave gaps in the history.
func (h *History) Run(ctx context.Context) {
	if h.cfg.Off {
		if err := os.RemoveAll(h.cfg.Dir); err != nil {
			h.cfg.Log.Warn("the history of changes is off, but its files cannot be removed", "error", err)
		}
		return
	}
	recording, stop := context.WithCancel(context.WithoutCancel(ctx))
	saved := make(chan struct{})
	go func() {
		defer close(saved)
		a := archive{journal: h.journal, directory: h.directory, keys: h.cfg.Keys, view: h.cfg.Store.View, log: h.cfg.Log}
		a.run(recording, h.firstRing)
	}()
	newRecorder(h.cfg, h.journal).run(ctx)
	stop()
	select {
	case <-saved:
	case <-time.After(stopTimeout):
		h.cfg.Log.Warn("the disk is too slow to save the history of changes, which may have a gap as a result", "dir", h.cfg.Dir)
	}
}
