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
	// replaceTimeout bounds the wait for the entry that may decode a whole backup, dropTimeout that for giving up.
	replaceTimeout = 5 * time.Minute
	dropTimeout    = 5 * time.Second
)

// What a restore is refused for; compare with errors.Is.
var (
	// ErrBusy says that another restore is under way.
	ErrBusy = errors.New("the leader is still busy with an earlier restore; if that one has lost its connection, it is dropped after about a minute")
	// ErrOtherRanges says that the addresses in the snapshot would not be this cluster's.
	ErrOtherRanges = errors.New("the snapshot is of a cluster with other address ranges")
	// ErrNewer says that the snapshot may hold what this version would lose.
	ErrNewer = errors.New("the snapshot is of a newer version of Kubernetes' API than this cluster serves: upgrade it first")
	// ErrUnsuitable says that the state machine refused the snapshot, and why.
	ErrUnsuitable = errors.New("the snapshot cannot be restored here")
	// ErrTooLarge says that not all servers are known to take a backup of this size. The error names the next step.
	ErrTooLarge = fmt.Errorf("a backup above %d MiB is restored only while all servers answer and have a version that can", fsm.MaxStaged>>20)
	// ErrInterrupted says that a piece of the backup was not committed in time.
	ErrInterrupted = errors.New("the servers did not confirm a piece of the backup in time, so nothing was restored")
)

// Log is the replicated log, as its leader writes it.
type Log interface {
	ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error)
	// TakesLarge fails unless all servers know fsm.Stage.Objects.
	TakesLarge(ctx context.Context) error
	// Stores fails unless all servers know the resource.
	Stores(ctx context.Context, resource string) error
}

// Restorer brings files back into the running cluster. It works on the leader alone.
type Restorer struct {
	log  Log
	ring func() encryption.Ring
	here Header
	keep []fsm.Selection

	current atomic.Pointer[string] // the ID of the one restore that is under way
}

// NewRestorer makes a restorer. here is the header that this cluster's own files have; keep selects what stays as it is,
// because it is what makes the running cluster this one.
func NewRestorer(log Log, ring func() encryption.Ring, here Header, keep []fsm.Selection) *Restorer {
	return &Restorer{log: log, ring: ring, here: here, keep: keep}
}

// Restore replaces the cluster's state by that of the file. After an error the state is as before, except after
// consensus.ErrUnknownOutcome of the last step: then it is the old one or the new one, whole.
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
	if err := r.suits(f.Header); err != nil {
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

// suits refuses what would come back as something else than it was.
func (r *Restorer) suits(h Header) error {
	if h.ClusterCIDR != r.here.ClusterCIDR || h.ServiceCIDR != r.here.ServiceCIDR {
		return fmt.Errorf("%w: pods %s and Services %s, not %s and %s: begin a cluster with --cluster-cidr and --service-cidr of the snapshot",
			ErrOtherRanges, h.ClusterCIDR, h.ServiceCIDR, r.here.ClusterCIDR, r.here.ServiceCIDR)
	}
	return h.checkVersion(r.here.Kubernetes)
}

// checkVersion refuses a backup of a newer API than kubernetes.
func (h Header) checkVersion(kubernetes string) error {
	theirs, err := version.ParseGeneric(h.Kubernetes)
	if err != nil {
		return fmt.Errorf("%w: its version of Kubernetes is %q", ErrDamaged, h.Kubernetes)
	}
	ours, err := version.ParseGeneric(kubernetes)
	if err != nil {
		return err
	}
	if theirs.Major() > ours.Major() || theirs.Major() == ours.Major() && theirs.Minor() > ours.Minor() {
		return fmt.Errorf("%w: %s, and not %s", ErrNewer, h.Kubernetes, kubernetes)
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

// DropAbandoned discards what is staged in the view, unless its restore is under way here.
func (r *Restorer) DropAbandoned(ctx context.Context, v fsm.View) error {
	if current := r.current.Load(); v.Staged() == "" || current != nil && *current == v.Staged() {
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
