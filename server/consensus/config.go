package consensus

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/consensus/disk"
)

// Transport carries the streams between servers. It must authenticate both ends: every stream that Accept returns is
// trusted to come from a server of this cluster.
type Transport interface {
	// Accept returns the next stream from another server. It fails once Close is called.
	Accept() (net.Conn, error)
	// Dial opens a stream to the server at address.
	Dial(address string, timeout time.Duration) (net.Conn, error)
	// Close makes Accept fail.
	Close() error
}

// Timing holds the cluster's timeouts. Zero values stand for the defaults. Heartbeat, Election, Lease, SlowDisk and Disk
// are lower bounds. They grow after a false alarm, in which a live leader seemed dead, and shrink again while the cluster
// is calm.
type Timing struct {
	// Heartbeat is how long a follower goes without hearing from the leader before it starts an election. Default 400 ms.
	Heartbeat time.Duration
	// MaxHeartbeat is how far Heartbeat grows. No timeout grows unless it exceeds Heartbeat. Default 5 s.
	MaxHeartbeat time.Duration
	// Election is how long a candidate waits for votes; at least Heartbeat, which is the default.
	Election time.Duration
	// Lease is how long a leader goes without hearing from a majority before it steps down; at most Heartbeat, which is the
	// default.
	Lease time.Duration
	// Request bounds every wait whose context has no deadline. Default 10 s.
	Request time.Duration
	// Commit is how often an idle leader repeats its commit index; the library randomizes it up to twice this value. Commits
	// are announced at once, so this only makes the library retry after it has given up on a follower. Default 500 ms.
	Commit time.Duration
	// Audit is how often this server compares its state with the others'. Default 10 s.
	Audit time.Duration
	// SlowDisk is how long one write may take before a leader lets another server lead. Default 2 s.
	SlowDisk time.Duration
	// Disk is how long one write may take before the process exits, so that another server can lead. Default 10 s.
	Disk time.Duration
}

// Config describes one server to Open.
type Config struct {
	// Name identifies the server for as long as its data directory exists.
	Name string
	// Address is the host and port at which the other servers reach the Transport.
	Address string
	// Cluster identifies the cluster, for example by the fingerprint of its CA. Open rejects a data directory of another
	// cluster.
	Cluster string
	// DataDir is created if it does not exist. It belongs to this package.
	DataDir string
	// Transport is owned by Open and the Server from the call on, even if Open fails.
	Transport Transport
	// Bootstrap creates a new cluster with this server as its only member, if the data directory is empty. Without it, an
	// empty server waits for the leader to add it.
	Bootstrap bool
	Timing    Timing
	// SnapshotThreshold is how many new entries trigger a snapshot, SnapshotInterval is how often that is checked, and
	// SnapshotTrailing is how many entries stay in the log for slow followers. Defaults 8192, 30 s and 10240.
	SnapshotThreshold uint64
	SnapshotInterval  time.Duration
	SnapshotTrailing  uint64
	// Bytes sets the same limits in bytes. The limit that is reached first applies.
	Bytes Bytes
	// DiskReserve is the most disk space, in bytes, that is held back for the log. Zero keeps no reserve.
	DiskReserve int64
	// Decode decodes the object of an op, so that the leader can decide whether the op may use a reserve. It is required
	// with DiskReserve.
	Decode func(fsm.Op) (fsm.Value, error)
	// KnownToAll, unless nil, reports whether the state records that all members know a resource. The first write of such a
	// resource does not have to wait for a member that is down.
	KnownToAll func(v fsm.View, resource string) bool
	// Storage opens the stores in DataDir. Nil stands for disk.OpenFiles; a simulation brings its own.
	Storage func(dir string, log hclog.Logger) (disk.Storage, error)
	// Keys encrypt the data in DataDir, and their key ring may be replaced at any time. Nil keeps everything in plain text,
	// for tests.
	Keys *encryption.Holder
	// Log defaults to slog.Default.
	Log *slog.Logger
	// Fatal is called when the server cannot continue without risk to the data. If it returns, the server applies nothing
	// more. By default it logs the error and exits the process.
	Fatal func(error)

	timers *timers // the current values of Timing; set by withDefaults
}

func (c Config) withDefaults() Config {
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Fatal == nil {
		log := c.Log
		c.Fatal = func(err error) {
			log.Error("this server cannot go on", "error", err)
			os.Exit(1)
		}
	}
	if c.Storage == nil {
		c.Storage = disk.OpenFiles
	}
	setDefault(&c.Timing.Heartbeat, 400*time.Millisecond)
	setDefault(&c.Timing.MaxHeartbeat, messageTimeout) // a heartbeat times out after this long anyway
	setDefault(&c.Timing.Election, c.Timing.Heartbeat)
	setDefault(&c.Timing.Lease, c.Timing.Heartbeat)
	setDefault(&c.Timing.Commit, 500*time.Millisecond)
	setDefault(&c.Timing.Audit, 10*time.Second)
	setDefault(&c.Timing.Request, 10*time.Second)
	setDefault(&c.Timing.SlowDisk, 2*time.Second)
	setDefault(&c.Timing.Disk, 10*time.Second)
	setDefault(&c.SnapshotThreshold, 8192)
	setDefault(&c.SnapshotInterval, 30*time.Second)
	setDefault(&c.SnapshotTrailing, 10240)
	c.Bytes = c.Bytes.withDefaults()
	c.timers = newTimers(c.Timing, c.Log)
	return c
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (c Config) validate() error {
	if c.Name == "" || c.Cluster == "" || c.DataDir == "" || c.Transport == nil {
		return errors.New("consensus: Config needs Name, Cluster, DataDir and Transport")
	}
	if _, _, err := net.SplitHostPort(c.Address); err != nil {
		return errors.New("consensus: Config.Address must be host:port: " + err.Error())
	}
	if c.DiskReserve != 0 && c.Decode == nil {
		return errors.New("consensus: Config.DiskReserve needs Config.Decode")
	}
	if strings.ContainsAny(c.Name, "/@") {
		return errors.New("consensus: Config.Name must contain neither / nor @")
	}
	return nil
}
