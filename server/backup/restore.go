package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/backup/amend"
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
	// ErrInterrupted means that a piece of the backup was not committed in time.
	ErrInterrupted = errors.New("the servers did not acknowledge part of the backup in time, so nothing was restored")
	// ErrRestoredMeanwhile means that the state is not the one that the client meant to replace.
	ErrRestoredMeanwhile = errors.New("another restore has finished since this command began, or the namespace kube-system has changed, " +
		"so nothing was restored; check the cluster's state, and run the command again if you still want to replace it")
	// ErrNotSaved means that the backup of the present state could not be written. The error includes the reason and
	// the next step.
	ErrNotSaved = errors.New("nothing was restored, because the present state could not be saved first")
)

// Log is the replicated log, as its leader writes it.
type Log interface {
	ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error)
	// Stores fails unless all servers know the resource.
	Stores(ctx context.Context, resource string) error
}

// Restorer restores backups into the running cluster. It only works on the leader.
type Restorer struct {
	log   Log
	saver *Saver
	files Directory
	keep  []fsm.Selection

	current atomic.Pointer[string] // the ID of the one restore that is under way
}

// NewRestorer creates a Restorer. Before each restore, saver writes the present state to files. keep selects the objects that
// a restore leaves untouched, because they make up the running cluster's identity.
func NewRestorer(log Log, saver *Saver, files Directory, keep []fsm.Selection) *Restorer {
	return &Restorer{log: log, saver: saver, files: files, keep: keep}
}

// Restore replaces the cluster's state with the amended state of the file. After an error the state is unchanged, with one
// exception: if the last step fails with consensus.ErrUnknownOutcome, the cluster has either all of the old state or all of
// the new.
func (r *Restorer) Restore(ctx context.Context, file io.Reader, options holtapi.RestoreOptions) (holtapi.RestoreAnswer, error) {
	id := uuid.NewString()
	if !r.current.CompareAndSwap(nil, &id) {
		return holtapi.RestoreAnswer{}, ErrBusy
	}
	defer r.current.Store(nil)
	header, body, err := r.open(file)
	if err != nil {
		return holtapi.RestoreAnswer{}, err
	}

	var answer holtapi.RestoreAnswer
	size, err := stageObjects(ctx, pacedLog{r.log}, id, body, func(held map[fsm.Key][]byte) (map[fsm.Key][]byte, error) {
		return r.prepare(ctx, held, header.savedBy(), options, &answer)
	})
	if errors.Is(err, consensus.ErrUnknownOutcome) {
		err = ErrInterrupted // whether or not that piece was committed, the state is as before
	}
	if err != nil {
		r.abandon(ctx, id, answer.Backup)
		return holtapi.RestoreAnswer{}, err
	}

	done, err := r.replace(ctx, fsm.Replace{ID: id, Size: size, Keep: r.keep})
	if err != nil {
		if answer.Backup != nil && !changedNothing(err) {
			r.abandon(ctx, id, nil)
			return holtapi.RestoreAnswer{}, fmt.Errorf("%w (server %s has the state from before in %s)", err, answer.Backup.Server, answer.Backup.Path)
		}
		r.abandon(ctx, id, answer.Backup)
		return holtapi.RestoreAnswer{}, err
	}
	answer.Before = done.Before
	answer.Snapshot = done.Snapshot
	answer.After = done.After
	answer.Objects = done.Objects
	answer.Kept = done.Kept
	return answer, nil
}

// Preview reads and verifies the file, and returns what a restore would do to volumes, role bindings and Jobs. It changes nothing.
func (r *Restorer) Preview(ctx context.Context, file io.Reader) (holtapi.RestorePlan, error) {
	_, body, err := r.open(file)
	if err != nil {
		return holtapi.RestorePlan{}, err
	}
	held, err := readForAmending(body)
	if err != nil {
		return holtapi.RestorePlan{}, err
	}
	result, err := r.amend(ctx, held, amend.Options{})
	return result.Plan, err
}

// open checks the file's header, and returns it along with the body.
func (r *Restorer) open(file io.Reader) (Header, io.Reader, error) {
	f, err := Open(file)
	if err != nil {
		return Header{}, nil, err
	}
	if err := r.checkCompatible(f.Header); err != nil {
		return Header{}, nil, err
	}
	body, err := f.Body(r.saver.ring())
	return f.Header, body, err
}

// prepare runs once the whole file has proved valid. It saves the present state, and then amends the backup. Saving can take
// minutes, so it comes first, or else the amendments would miss the volumes of those minutes. Even if prepare fails, answer
// has the file that it has saved.
func (r *Restorer) prepare(ctx context.Context, held map[fsm.Key][]byte, saveTime time.Time, options holtapi.RestoreOptions,
	answer *holtapi.RestoreAnswer) (map[fsm.Key][]byte, error) {
	saved, err := r.saver.Begin(ctx, false)
	if err != nil {
		return nil, err
	}
	system, exists := saved.view.Get(fsm.Key{Resource: "namespaces", Name: metav1.NamespaceSystem})
	if options.Since != 0 && exists && system.Revision > options.Since {
		return nil, ErrRestoredMeanwhile
	}
	if !options.NoBackup {
		answer.Backup, err = r.files.saveBeforeRestore(ctx, saved)
		if err != nil {
			return nil, fmt.Errorf("%w in %s on server %s: %w; %s", ErrNotSaved, r.files.Path, saved.Server, err, adviceIfNotSaved(err))
		}
	}
	result, err := r.amend(ctx, held, amend.Options{RoleBindings: options.RoleBindings, BackTo: saveTime})
	answer.RestoreNotes = result.Plan.RestoreNotes
	result.Plan.RestoreNotes = holtapi.RestoreNotes{}
	answer.Volumes = &result.Plan
	return result.Changes, err
}

// adviceIfNotSaved returns the next step after the present state could not be saved. Skipping that backup is no way around a
// full data directory, because the restore itself needs space in the Raft log.
func adviceIfNotSaved(cause error) string {
	if !errors.Is(cause, ErrDiskFull) && !datadir.IsFull(cause) {
		return "fix that directory, or pass --no-backup to restore without a way to undo it"
	}
	return "free some space there first, and run the restore again: remove old backups from that directory, or " +
		consensus.FreeSpaceAdvice + ". Only if holt status reports no full disk can you pass --no-backup instead, " +
		"which restores without a way to undo it"
}

// amend compares the objects of a backup with the state as it is at this moment.
func (r *Restorer) amend(ctx context.Context, held map[fsm.Key][]byte, options amend.Options) (amend.Result, error) {
	if err := r.saver.state.Linearize(ctx); err != nil {
		return amend.Result{}, err
	}
	view := r.saver.state.View()
	return amendBackup(held, &view, options)
}

func amendBackup(held map[fsm.Key][]byte, present *fsm.View, options amend.Options) (amend.Result, error) {
	result, err := amend.Backup(held, present, options, time.Now())
	if err != nil {
		return amend.Result{}, fmt.Errorf("%w: %w", ErrUnsuitable, err)
	}
	return result, nil
}

// changedNothing reports whether a Replace that failed with err has certainly not taken effect.
func changedNothing(err error) bool {
	if errors.Is(err, consensus.ErrUnknownOutcome) {
		return false
	}
	return errors.Is(err, ErrUnsuitable) || errors.Is(err, fsm.ErrNotStaged) ||
		errors.Is(err, consensus.ErrNotLeader) || errors.Is(err, consensus.ErrUnsupportedResource)
}

// abandon cleans up after a failed restore. It removes unneeded, unless that is nil, so that a client's repeated attempts
// leave only one backup.
func (r *Restorer) abandon(ctx context.Context, id string, unneeded *holtapi.StoredSnapshot) {
	_ = r.drop(context.WithoutCancel(ctx), id) // if it fails, DropAbandoned does it
	if unneeded != nil {
		_ = os.Remove(unneeded.Path) // if it stays, it is a valid backup
	}
}

// checkCompatible rejects a backup that this cluster could not restore faithfully.
func (r *Restorer) checkCompatible(h Header) error {
	here := r.saver.here
	if h.ClusterCIDR != here.ClusterCIDR || h.ServiceCIDR != here.ServiceCIDR {
		return fmt.Errorf("%w: it uses %s for pods and %s for Services, but this cluster uses %s and %s; "+
			"create a cluster with the snapshot's --cluster-cidr and --service-cidr",
			ErrOtherRanges, h.ClusterCIDR, h.ServiceCIDR, here.ClusterCIDR, here.ServiceCIDR)
	}
	return h.checkVersion(here.Kubernetes)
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
