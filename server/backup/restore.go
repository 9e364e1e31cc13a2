package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/consensus"
)

const (
	// replaceTimeout bounds the wait for the final log entry, which may have to decode a whole backup. dropTimeout bounds
	// the cleanup after a failed restore.
	replaceTimeout = 5 * time.Minute
	dropTimeout    = 5 * time.Second
)

// Errors from a restore. Compare them with errors.Is.
var (
	// ErrBusy means that another restore is under way.
	ErrBusy = errors.New("the leader is still busy with an earlier restore; a restore whose client has disconnected is canceled after about a minute")
	// ErrOtherRanges means that the snapshot's pod or Service addresses come from different ranges than this cluster's.
	ErrOtherRanges = errors.New("the snapshot is from a cluster with different address ranges")
	// ErrNewer means that the snapshot may contain data that this version would drop.
	ErrNewer = errors.New("the snapshot is from a newer Kubernetes API version than this cluster serves: upgrade the cluster first")
	// ErrUnsuitable means that the state machine rejected the snapshot. The error includes the reason.
	ErrUnsuitable = errors.New("the snapshot cannot be restored here")
	// ErrTooLarge means that some server may not support a backup of this size. The error includes the next step.
	ErrTooLarge = fmt.Errorf("a backup larger than %d MiB can only be restored while all servers are reachable and run a version that supports it",
		fsm.MaxStaged>>20)
	// ErrInterrupted means that a piece of the backup was not committed in time.
	ErrInterrupted = errors.New("the servers did not acknowledge part of the backup in time, so nothing was restored")
)

// Log is the replicated log, as its leader writes it.
type Log interface {
	ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error)
	// TakesLarge fails unless all servers know fsm.Stage.Objects.
	TakesLarge(ctx context.Context) error
	// Stores fails unless all servers know the resource.
	Stores(ctx context.Context, resource string) error
}

// Restorer restores backups into the running cluster. It only works on the leader.
type Restorer struct {
	log  Log
	ring func() encryption.Ring
	here Header
	keep []fsm.Selection

	current atomic.Pointer[string] // the ID of the one restore that is under way
}

// NewRestorer creates a Restorer. here is the header of this cluster's own backups. keep selects the objects that a restore
// leaves untouched, because they make up the running cluster's identity.
func NewRestorer(log Log, ring func() encryption.Ring, here Header, keep []fsm.Selection) *Restorer {
	return &Restorer{log: log, ring: ring, here: here, keep: keep}
}

// Restore replaces the cluster's state with the state in the file. After an error the state is unchanged, with one
// exception: if the last step fails with consensus.ErrUnknownOutcome, the cluster has either all of the old state or all of
// the new.
func (r *Restorer) Restore(ctx context.Context, file io.Reader) (fsm.Replaced, error) {
	id := uuid.NewString()
	if !r.current.CompareAndSwap(nil, &id) {
		return fsm.Replaced{}, ErrBusy
	}
	defer r.current.Store(nil)
	f, err := Open(file)
	if err != nil {
		return fsm.Replaced{}, err
	}
	if err := r.checkCompatible(f.Header); err != nil {
		return fsm.Replaced{}, err
	}
	body, err := f.Body(r.ring())
	if err != nil {
		return fsm.Replaced{}, err
	}
	var done fsm.Replaced
	size, err := r.stage(ctx, id, body)
	if err == nil {
		done, err = r.replace(ctx, fsm.Replace{ID: id, Size: size, Keep: r.keep})
	} else if errors.Is(err, consensus.ErrUnknownOutcome) {
		err = ErrInterrupted // whether or not that piece was committed, the state is as before
	}
	if err != nil {
		_ = r.drop(context.WithoutCancel(ctx), id) // if it fails, DropAbandoned does it
	}
	return done, err
}

// checkCompatible rejects a backup that this cluster could not restore faithfully.
func (r *Restorer) checkCompatible(h Header) error {
	if h.ClusterCIDR != r.here.ClusterCIDR || h.ServiceCIDR != r.here.ServiceCIDR {
		return fmt.Errorf("%w: it uses %s for pods and %s for Services, but this cluster uses %s and %s; "+
			"create a cluster with the snapshot's --cluster-cidr and --service-cidr",
			ErrOtherRanges, h.ClusterCIDR, h.ServiceCIDR, r.here.ClusterCIDR, r.here.ServiceCIDR)
	}
	return h.checkVersion(r.here.Kubernetes)
}

// checkVersion rejects a backup from a newer API version than kubernetes.
func (h Header) checkVersion(kubernetes string) error {
	theirs, err := version.ParseGeneric(h.Kubernetes)
	if err != nil {
		return fmt.Errorf("%w: its Kubernetes version %q is invalid", ErrDamaged, h.Kubernetes)
	}
	ours, err := version.ParseGeneric(kubernetes)
	if err != nil {
		return err
	}
	newerMajor := theirs.Major() > ours.Major()
	newerMinor := theirs.Major() == ours.Major() && theirs.Minor() > ours.Minor()
	if newerMajor || newerMinor {
		return fmt.Errorf("%w (the snapshot is from %s, and the cluster serves %s)", ErrNewer, h.Kubernetes, kubernetes)
	}
	return nil
}

func (r *Restorer) replace(ctx context.Context, c fsm.Replace) (fsm.Replaced, error) {
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout)
	defer cancel()
	res, err := propose(ctx, r.log, c)
	if err != nil {
		return fsm.Replaced{}, err
	}
	return *res.Replaced, nil
}

// DropAbandoned discards the staged pieces in the view, unless this server is still running their restore.
func (r *Restorer) DropAbandoned(ctx context.Context, v fsm.View) error {
	current := r.current.Load()
	inProgress := current != nil && *current == v.Staged()
	if v.Staged() == "" || inProgress {
		return nil
	}
	return r.drop(ctx, v.Staged())
}

func (r *Restorer) drop(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, dropTimeout)
	defer cancel()
	_, err := r.log.ProposeCommand(ctx, fsm.Stage{ID: id, Drop: true})
	return err
}
