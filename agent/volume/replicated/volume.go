package replicated

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"reflect"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// minRetryDelay is the delay before a DRBD command or a write to the record is retried. For a command, the delay
	// doubles up to maxRetryDelay.
	minRetryDelay = 250 * time.Millisecond
	maxRetryDelay = 16 * time.Second
	// requestTimeout limits each request to a server.
	requestTimeout = 5 * time.Second
	// questionTimeout is how long a primary may be frozen without an open question before it is made to ask again.
	questionTimeout = 5 * time.Second
)

// commandBackoff sets the delay before a DRBD command is repeated.
var commandBackoff = backoff.Policy{First: minRetryDelay, Max: maxRetryDelay}

// volume is the node's copy of one replicated volume.
type volume struct {
	m    *Manager
	name string
	log  *slog.Logger
	wake chan struct{}
	turn chan struct{} // a lock that is held during each step; see inTurn

	// Guarded by Manager.mu.
	record             *copies.VolumeCopies // nil if it is unknown, or the copy is being dropped
	note               note
	polled             drbd.Status
	calls              int    // the number of DRBD's questions that have no answer yet
	conflict           string // why the copies stay apart until an administrator chooses one
	hasWorker, dropped bool

	// Guarded by turn.
	attempts              map[drbd.Command]attempt
	failure               error     // of the last command, or of the disk
	reportedRevision      string    // the last revision of the record that report tried to replace
	extendedTo, resizedTo int64     // the sizes of the last Extend and Resize
	unaskedSince          time.Time // when the device was first seen frozen without an open question
	podsKilled            bool
	handlerFailure        error // the last result of Config.CheckHandler
}

// attempt holds the backoff of a command that has failed, or whose effect does not last.
type attempt struct {
	next  time.Time
	delay time.Duration
	count int
}

// add registers a new volume. The caller holds mu, unless the Manager is still being opened.
func (m *Manager) add(name string) *volume {
	v := &volume{
		m:        m,
		name:     name,
		log:      m.cfg.Log.With("volume", name),
		wake:     make(chan struct{}, 1),
		turn:     make(chan struct{}, 1),
		attempts: map[drbd.Command]attempt{},
	}
	m.volumes[name] = v
	raise(m.added)
	return v
}

func (v *volume) locked(f func()) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	f()
}

// inTurn calls f while holding the volume's turn. Because a device may hang, inTurn returns as soon as ctx is canceled. In
// that case f keeps running, and keeps the turn until it returns.
func (v *volume) inTurn(ctx context.Context, f func() error) error {
	select {
	case v.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	return mounts.Do(ctx, func() error {
		defer func() { <-v.turn }()
		return f()
	})
}

// errPending means that the step should be repeated soon, and that there is nothing to log.
var errPending = errors.New("this node's copy is still being set up")

// errNoStatus means that a step could not find out whether the device is a primary.
var errNoStatus = errors.New("cannot read the state of DRBD")

// run is the volume's worker. It returns when ctx is canceled or the volume is dropped. It retries every failed step, and
// logs the error unless it is errPending or a repetition.
func (v *volume) run(ctx context.Context) {
	lastLogged := ""
	dropped := false
	for ctx.Err() == nil && !dropped {
		delay := minRetryDelay
		_, err := v.step(ctx)
		switch {
		case err == nil:
			lastLogged = ""
			delay = maxRetryDelay
		case err != errPending && ctx.Err() == nil && err.Error() != lastLogged:
			lastLogged = err.Error()
			v.log.Warn("cannot reconcile a replicated volume; will retry", "error", err)
		}
		sleep.OrWake(ctx, delay, v.wake)
		v.locked(func() { dropped = v.dropped })
	}
}

// step moves the device one step closer to what the record specifies, and returns the situation that it found before acting.
// It returns the zero situation if it did not get that far.
func (v *volume) step(ctx context.Context) (situation, error) {
	seen := make(chan situation, 1) // a channel, because the function below may still be running when inTurn returns
	err := v.inTurn(ctx, func() error {
		var record *copies.VolumeCopies
		v.locked(func() { record = v.record })
		s, err := v.look(record)
		if err != nil {
			return fmt.Errorf("%w: %w", errNoStatus, err)
		}
		if s.resource.Minor == 0 {
			return nil // neither a record nor a note says which device this is
		}
		if record == nil && s.kernel.Connection == drbd.Down {
			return v.drop() // the note has outlived its device, and would keep the next volume from using the port
		}

		err = v.updateNote(func(n *note) {
			n.Minor = s.resource.Minor
			metEarlier := n.Met && s.kernel.Connection != drbd.Down
			n.Met = s.met || metEarlier
		})
		if err != nil {
			return err
		}
		seen <- s
		return v.reconcile(ctx, s)
	})
	select {
	case s := <-seen:
		return s, err
	default:
		return situation{}, err
	}
}

// reconcile acts on a situation and reports it in the record. The caller holds the turn.
func (v *volume) reconcile(ctx context.Context, s situation) error {
	// Kill the pods before act runs Abandon. Abandon unblocks their pending writes, and they would take those for committed.
	if err := v.killPodsIfLost(s); err != nil {
		return err
	}
	v.checkHandler()
	actErr := v.act(s)
	if s.spec == nil {
		return actErr
	}

	// Report even if act failed, because that is how the failure gets into the record. Growing depends on neither of them.
	reportErr := v.report(ctx, s)
	growErr := v.grow(s)
	switch {
	case reportErr != nil:
		return reportErr
	case actErr != nil:
		return actErr
	}
	return growErr
}

// checkHandler notes for report whether the kernel can ask its questions. A device that is already running is left alone,
// because stopping it would take the volume from its pod.
func (v *volume) checkHandler() {
	if v.m.cfg.CheckHandler == nil {
		return
	}
	err := v.m.cfg.CheckHandler()
	if err != nil && v.handlerFailure == nil {
		v.log.Error("a replicated volume is not safe on this node", "error", err)
	}
	v.handlerFailure = err
}

// killPodsIfLost kills the volume's pods if this node can no longer be its primary. It does so once for each loss.
func (v *volume) killPodsIfLost(s situation) error {
	if !s.lost() || !s.usedHere {
		v.podsKilled = false
		return nil
	}
	if v.podsKilled {
		return nil
	}
	v.log.Warn("this node can no longer write to a volume that is in use; killing the pods that use it", "primary", s.spec.Mirror.Primary, "device", s.kernel)
	if err := v.m.Images.Abort(v.name); err != nil {
		return err
	}
	v.podsKilled = true
	return nil
}

// act runs the command that the rules call for, unless that command is backing off. It returns nil only if there is no command
// to run. After a successful command it returns errPending, because another one may follow.
func (v *volume) act(s situation) error {
	v.observe(s)
	command := s.command()
	fallback := v.askAgain(s) // called in every step, because it tracks how long the device has been frozen
	if command == "" {
		command = fallback
	}
	if command == "" {
		return nil
	}

	last := v.attempts[command]
	if time.Now().Before(last.next) {
		if v.failure != nil {
			return v.failure
		}
		return errPending
	}

	// A failure is saved for report, delays the next attempt, and is returned at the end.
	err := v.do(command, s.resource)
	if command != drbd.Remove || err != nil { // removing a device does not repair its failed disk
		v.failure = err
	}

	// The peer can undo a Connect at once, and the disk an Attach, so these two back off even when they succeed.
	if err != nil || command == drbd.Connect || command == drbd.Attach {
		v.attempts[command] = last.backOff(command)
	} else {
		v.attempts[command] = attempt{}
	}
	raise(v.wake)
	if err != nil {
		return err
	}
	return errPending
}

// backOff counts one more run of the command, and schedules the next one.
func (a attempt) backOff(command drbd.Command) attempt {
	a.count++
	a.delay = commandBackoff.Next(a.delay)
	podIsWaiting := command == drbd.Promote || command == drbd.Demote
	if podIsWaiting {
		a.delay = min(a.delay, 4*minRetryDelay)
	}
	a.next = time.Now().Add(a.delay)
	return a
}

// observe records a disk failure, and clears the failures and conflicts that are over. The failure is kept in v.failure, and
// from there it is reported in the record.
func (v *volume) observe(s situation) {
	k := s.kernel
	if k.Linked() && k.Disk == drbd.Diskless {
		v.failure = fmt.Errorf("%w: its disk returned an I/O error; check dmesg", drbd.ErrDisk)
		v.attempts[drbd.Attach] = attempt{next: time.Now().Add(maxRetryDelay), delay: maxRetryDelay}
		return
	}

	isResyncTarget := k.Connection == drbd.Syncing && k.Disk == drbd.Inconsistent
	if k.Connection == drbd.Connected || isResyncTarget {
		delete(v.attempts, drbd.Connect)
		v.locked(func() { v.conflict = "" })
	}
	if k.Disk > drbd.Diskless && s.command() == "" {
		v.failure = nil
	}
}

// askAgain returns Disconnect if a primary has been frozen for too long without an open question, which happens when DRBD's
// handler was killed. The kernel asks whenever a connection closes, so disconnecting makes it ask again.
func (v *volume) askAgain(s situation) drbd.Command {
	var calls int
	v.locked(func() { calls = v.calls })
	switch {
	case !s.kernel.Frozen || calls > 0 || s.spec == nil:
		v.unaskedSince = time.Time{}
	case v.unaskedSince.IsZero():
		v.unaskedSince = time.Now()
	case time.Since(v.unaskedSince) > questionTimeout:
		v.unaskedSince = time.Now()
		return drbd.Disconnect
	}
	return ""
}

// do runs a DRBD command. It updates the note first, so that an agent that crashes after an Attach does not find Met still
// set.
func (v *volume) do(command drbd.Command, r drbd.Resource) error {
	err := v.updateNote(func(n *note) {
		switch command {
		case drbd.Attach:
			*n = note{Minor: r.Minor}
		case drbd.Connect:
			n.Link = hashOf(r.Link)
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	if err := v.m.cfg.Engine.Do(command, r); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	v.log.Info("changed a DRBD device", "command", command, "minor", r.Minor)
	return nil
}

// grow enlarges the DRBD device after the disk images have grown. Each node extends its own side, and then the primary
// resizes the device.
func (v *volume) grow(s situation) error {
	r := s.resource
	k := s.kernel
	if k.Disk > drbd.Diskless && v.extendedTo != r.Size {
		if err := v.m.cfg.Engine.Do(drbd.Extend, r); err != nil {
			return err
		}
		v.extendedTo = r.Size
	}

	inSync := k.Connection == drbd.Connected && k.Disk == drbd.UpToDate && k.PeerDisk == drbd.UpToDate
	canResize := k.Primary && s.usedHere && inSync
	if !canResize || v.resizedTo == r.SharedSize {
		return nil
	}
	err := v.m.cfg.Engine.Do(drbd.Resize, r)
	if errors.Is(err, drbd.ErrPeerSmaller) {
		return errPending
	}
	if err != nil {
		return err
	}
	v.resizedTo = r.SharedSize
	return nil
}

// report updates the record if it differs from the kernel's status.
func (v *volume) report(ctx context.Context, s situation) error {
	next := s.record.DeepCopy()
	next.Spec = s.report()
	own := next.Spec.On(s.node)
	// v.failure is the error of the last DRBD command. It goes into the record, and is not an error of this function.
	own.Failed = errors.Is(v.failure, drbd.ErrDisk)
	own.Problem = v.problem(s, own)
	if v.failure != nil && s.kernel.Connection == drbd.Down { // for example, because the kernel module is missing
		own.Waiting = own.State == copies.Current && !own.Failed
	}
	if s.kernel.Disk > drbd.Diskless {
		own.Address = s.resource.Link.Local.Addr().String()
	} else if v.failure == nil {
		// Nothing is known about the disk yet, so keep what the record says.
		recorded := s.spec.On(s.node)
		own.Failed = recorded.Failed
		own.Problem = recorded.Problem
	}
	if reflect.DeepEqual(&next.Spec, s.spec) || v.reportedRevision == next.ResourceVersion {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := v.m.cfg.API.Update(ctx, next)
	if err != nil && !apierrors.IsConflict(err) {
		return err
	}
	v.reportedRevision = s.record.ResourceVersion // even after a conflict, the watch delivers the next revision
	return nil
}

// problem returns the text for the copy's Problem field, or "" if the copy is fine.
func (v *volume) problem(s situation, own *copies.Copy) string {
	var conflict string
	v.locked(func() { conflict = v.conflict })
	switch {
	case v.failure != nil:
		return v.failure.Error()
	case conflict != "":
		return conflict
	case v.handlerFailure != nil:
		return v.handlerFailure.Error()
	case own.Waiting:
		return s.waitsForPeer()
	case v.attempts[drbd.Connect].count > 4:
		return fmt.Sprintf("DRBD keeps closing the connection; check dmesg, and make sure that no other program uses TCP port %d", s.resource.Minor)
	}
	return ""
}

// drop removes the device and its note, and forgets the volume unless a new record has arrived. The caller holds the turn.
func (v *volume) drop() error {
	s, err := v.look(nil)
	if err != nil {
		return err
	}
	if s.kernel.Frozen {
		// As in reconcile, the pods must be killed before Abandon unblocks their writes.
		if s.usedHere {
			if err := v.m.Images.Abort(v.name); err != nil {
				return err
			}
		}
		if err := v.do(drbd.Abandon, s.resource); err != nil {
			return err
		}
	}
	if err := v.do(drbd.Remove, s.resource); err != nil {
		return err
	}

	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	if err := os.Remove(v.notePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	v.note = note{}
	if v.record == nil && v.m.volumes[v.name] == v {
		v.dropped = true
		delete(v.m.volumes, v.name)
	}
	raise(v.wake)
	return nil
}
