package status

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/virtualip"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/registry/imagebackup"
	"github.com/holt-project/holt/server/registry/replica"
)

// Config describes the server that a Reporter reports on.
type Config struct {
	Name, Version string
	// BackupInterval and HeartbeatTimeout are the configured values.
	BackupInterval, HeartbeatTimeout time.Duration

	Store   *fsm.Store
	Raft    *consensus.Server
	Keyring *keyring.Manager
	Backups backup.Service
	Images  *replica.Replica
	Tunnels *agenttunnel.Hub
	// ImageUploader may be nil.
	ImageUploader *imagebackup.Uploader
	// AlertProblems lists the receivers of alerts that this server cannot reach. It may be nil.
	AlertProblems func() []holtapi.OwnProblem
	// FloatingIPProblems lists what keeps the floating IP from failing over. It may be nil.
	FloatingIPProblems func() []holtapi.OwnProblem
	// Holder competes for VirtualIP. It is nil without a virtual IP.
	Holder    *virtualip.Address
	VirtualIP netip.Addr
	Log       *slog.Logger
}

// Reporter reports on one server.
type Reporter struct {
	cfg     Config
	speed   machineSpeed
	usage   usageMeter
	started time.Time
}

// New creates a Reporter.
func New(c Config) *Reporter { return &Reporter{cfg: c, started: time.Now()} }

// Run measures the machine's speed, and logs a warning while the state nears a limit, until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { r.speed.run(ctx, r.cfg.Raft, r.cfg.Log) })
	wg.Go(func() { logCapacity(ctx, r.cfg.Raft, r.cfg.Log) })
	wg.Wait()
}

// Status is the response of /holt/v1/status.
type Status struct {
	Name         string `json:"name"`
	Role         string `json:"role"`
	Voter        bool   `json:"voter"`
	Leader       string `json:"leader"`
	Term         uint64 `json:"term"`
	CommitIndex  uint64 `json:"commitIndex"`
	AppliedIndex uint64 `json:"appliedIndex"`
	Revision     uint64 `json:"revision"`
	Digest       string `json:"digest"`
	// Keys names the keys that encrypt the server's disk. It is nil if the disk cannot be read now.
	Keys *holtapi.KeyUse `json:"keys"`
	// Backups is nil if the server has no schedule.
	Backups *backup.Status `json:"snapshots,omitempty"`
	// BackupSeconds is the interval of its backups.
	BackupSeconds int64             `json:"snapshotIntervalSeconds,omitempty"`
	Version       string            `json:"version,omitempty"`
	Elections     holtapi.Elections `json:"elections"`
	// Problems appear in holt status under this server's name.
	Problems []holtapi.OwnProblem `json:"problems,omitempty"`
	Usage    holtapi.MachineUsage `json:"usage,omitzero"`
}

// Own returns this server's status.
func (r *Reporter) Own() Status {
	st := r.cfg.Raft.Status()
	out := Status{Name: st.Name, Role: st.Role, Voter: st.Voter, Leader: st.Leader, Term: st.Term, CommitIndex: st.CommitIndex,
		AppliedIndex: st.AppliedIndex, Revision: st.Revision, Digest: st.Digest, Backups: r.cfg.Backups.Status(),
		BackupSeconds: int64(r.cfg.BackupInterval.Seconds()), Version: r.cfg.Version}
	out.Elections = holtapi.Elections{Count: st.Elections, WindowSeconds: int64(consensus.ElectionWindow.Seconds()),
		HeartbeatMillis: st.HeartbeatTimeout.Milliseconds(), ConfiguredMillis: r.cfg.HeartbeatTimeout.Milliseconds()}
	out.Usage = r.usage.measure(st.Disk)
	// If the disk cannot be read, Keys stays nil and the rest of the status is still returned.
	if use, err := r.cfg.Keyring.Use(); err == nil {
		out.Keys = &use
	}
	out.Problems = slices.Concat(
		// Each line is one source of problems. A source must not block.
		r.speed.problems(r.cfg.Name, st.Syncs),
		virtualIPProblems(r.cfg.Holder, r.cfg.VirtualIP),
		backupProblems(r.cfg.Store.View(), r.cfg.Backups.Uploads(), st.Leader == st.Name),
		droppedKeyProblems(out.Backups, r.cfg.Keyring.Keys.Ring()),
		imageProblems(r.cfg.Images.Missing(), r.cfg.ImageUploader, st.Leader == st.Name),
		imageUploadProblems(r.cfg.ImageUploader.Status(), r.cfg.Name),
		startProblems(r.cfg.Raft),
		capacityProblems(r.cfg.Raft),
		diskProblems(st.Disk),
	)
	if st.Leader != st.Name {
		out.Problems = append(out.Problems, tunnelProblems(r.cfg.Store.View(), r.cfg.Tunnels.Missing, r.started, time.Now())...)
	}
	if r.cfg.FloatingIPProblems != nil {
		out.Problems = append(out.Problems, r.cfg.FloatingIPProblems()...)
	}
	if r.cfg.AlertProblems != nil {
		out.Problems = append(out.Problems, r.cfg.AlertProblems()...)
	}
	return out
}
