package replicated

import (
	"cmp"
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
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// retry is the delay before a command or a write is repeated. For a command it doubles up to lastRetry.
	retry     = 250 * time.Millisecond
	lastRetry = 16 * time.Second
	// patience limits a request to a server, and the wait for a frozen primary's question.
	patience = 5 * time.Second
)

// commandBackoff sets the delay before a DRBD command is repeated.
var commandBackoff = backoff.Policy{First: retry, Max: lastRetry}

// volume is the node's copy of one replicated volume.
type volume struct {
	m    *Manager
	name string
	log  *slog.Logger
	wake chan struct{}
	turn chan struct{} // full during a step

	// Guarded by Manager.mu.
	record             *copies.VolumeCopies // nil if it is unknown, or the copy is being dropped
	note               note
	polled             drbd.Status
	calls              int    // the questions without an answer
	conflict           string // why the copies stay apart until a person decides
	hasWorker, dropped bool

	// Guarded by turn.
	tries           map[drbd.Command]try
	failure         error     // of the last command, or of the disk
	written         string    // the revision over which this agent has written
	extended, sized int64     // the sizes of the last Extend and Resize
	unasked         time.Time // since when the device is frozen without a question
	aborted         bool
}

// try paces a command that has failed, or whose effect does not last.
type try struct {
	next  time.Time
	delay time.Duration
	count int
}

// add needs mu, except in Open.
func (m *Manager) add(name string) *volume {
	v := &volume{m: m, name: name, log: m.cfg.Log.With("volume", name), wake: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		tries: map[drbd.Command]try{}}
	m.volumes[name] = v
	raise(m.added)
	return v
}

func (v *volume) locked(f func()) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	f()
}

// inTurn calls f in the volume's turn. A device may hang, so inTurn returns when ctx ends.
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

// errPending is the result of a step that must be repeated soon, and has nothing to tell.
var errPending = errors.New("the copy is not yet as its record asks")

// run is the worker. It ends with ctx, or when the volume is dropped.
func (v *volume) run(ctx context.Context) {
	for told, dropped := "", false; ctx.Err() == nil && !dropped; v.locked(func() { dropped = v.dropped }) {
		delay := retry
		switch _, err := v.step(ctx); {
		case err == nil:
			told = ""
			delay = lastRetry
		case err != errPending && ctx.Err() == nil && err.Error() != told:
			told = err.Error()
			v.log.Warn("a replicated volume is not as its record asks; it is tried again", "error", err)
		}
		sleep.OrWake(ctx, delay, v.wake)
	}
}

// step takes one step, and returns the situation before it.
func (v *volume) step(ctx context.Context) (situation, error) {
	seen := make(chan situation, 1)
	err := v.inTurn(ctx, func() error {
		var record *copies.VolumeCopies
		v.locked(func() { record = v.record })
		s, err := v.look(record)
		if err != nil || s.resource.Minor == 0 {
			return err
		}
		if record == nil && s.kernel.Connection == drbd.Down {
			return v.drop() // the note has outlived its device, and would keep the port from the next volume
		}
		if err := v.remember(func(n *note) {
			n.Minor = s.resource.Minor
			n.Met = s.met || n.Met && s.kernel.Connection != drbd.Down
		}); err != nil {
			return err
		}
		seen <- s
		if err := v.endLostPods(s); err != nil {
			return err
		}
		acted := v.act(s)
		if s.spec == nil {
			return acted
		}
		return cmp.Or(v.report(ctx, s), acted, v.grow(s))
	})
	select {
	case s := <-seen:
		return s, err
	default:
		return situation{}, err
	}
}

// endLostPods comes before Abandon, which tells the pods that their last writes have succeeded.
func (v *volume) endLostPods(s situation) error {
	if !s.lost() || !s.wanted || v.aborted {
		v.aborted = v.aborted && s.lost() && s.wanted
		return nil
	}
	v.log.Warn("this node has lost a volume in use; its pods here are killed", "primary", s.spec.Mirror.Primary, "device", s.kernel)
	err := v.m.Images.Abort(v.name)
	v.aborted = err == nil
	return err
}

// act runs the command that the rules ask for. It returns nil only if there is none.
func (v *volume) act(s situation) error {
	v.observe(s)
	command := cmp.Or(s.command(), v.askAgain(s))
	if command == "" {
		return nil
	}
	t := v.tries[command]
	if time.Now().Before(t.next) {
		return cmp.Or(v.failure, errPending)
	}
	err := v.do(command, s.resource)
	if command != drbd.Remove || err != nil {
		v.failure = err
	}
	t.delay = commandBackoff.Next(t.delay)
	t.count++
	if command == drbd.Promote || command == drbd.Demote {
		t.delay = min(t.delay, 4*retry) // a pod waits
	}
	t.next = time.Now().Add(t.delay)
	v.tries[command] = try{}
	if err != nil || command == drbd.Connect || command == drbd.Attach { // these two can be undone at once, by the peer or the disk
		v.tries[command] = t
	}
	raise(v.wake)
	return cmp.Or(err, errPending)
}

// observe notes a disk that has failed, and forgets the trouble that has passed.
func (v *volume) observe(s situation) {
	switch k := s.kernel; {
	case k.Linked() && k.Disk == drbd.Diskless:
		v.failure = fmt.Errorf("%w: its disk has failed a request; read dmesg", drbd.ErrDisk)
		v.tries[drbd.Attach] = try{next: time.Now().Add(lastRetry), delay: lastRetry}
	case k.Connection == drbd.Connected || k.Connection == drbd.Syncing && k.Disk == drbd.Inconsistent:
		delete(v.tries, drbd.Connect)
		v.locked(func() { v.conflict = "" })
		fallthrough
	case k.Disk > drbd.Diskless:
		if s.command() == "" {
			v.failure = nil
		}
	}
}

// askAgain makes a frozen primary repeat its question, if the handler was killed. The kernel asks at the end of each connection.
func (v *volume) askAgain(s situation) drbd.Command {
	var calls int
	v.locked(func() { calls = v.calls })
	switch {
	case !s.kernel.Frozen || calls > 0 || s.spec == nil:
		v.unasked = time.Time{}
	case v.unasked.IsZero():
		v.unasked = time.Now()
	case time.Since(v.unasked) > patience:
		v.unasked = time.Now()
		return drbd.Disconnect
	}
	return ""
}

func (v *volume) do(command drbd.Command, r drbd.Resource) error {
	err := v.remember(func(n *note) {
		switch command {
		case drbd.Attach:
			*n = note{Minor: r.Minor}
		case drbd.Connect:
			n.Link = hashOf(r.Link)
		}
	})
	if err == nil {
		err = v.m.cfg.Engine.Do(command, r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	v.log.Info("a DRBD device was changed", "command", command, "minor", r.Minor)
	return nil
}

// grow makes the device follow the images.
func (v *volume) grow(s situation) error {
	r := s.resource
	k := s.kernel
	if k.Disk > drbd.Diskless && v.extended != r.Size {
		if err := v.m.cfg.Engine.Do(drbd.Extend, r); err != nil {
			return err
		}
		v.extended = r.Size
	}
	if !k.Primary || k.Connection != drbd.Connected || min(k.Disk, k.PeerDisk) != drbd.UpToDate || v.sized == r.SharedSize || !s.wanted {
		return nil
	}
	err := v.m.cfg.Engine.Do(drbd.Resize, r)
	if err == nil {
		v.sized = r.SharedSize
	} else if errors.Is(err, drbd.ErrPeerSmaller) {
		return errPending
	}
	return err
}

// report writes the record, if it differs from what the kernel has said.
func (v *volume) report(ctx context.Context, s situation) error {
	next := s.record.DeepCopy()
	next.Spec = s.report()
	own := next.Spec.On(s.node)
	own.Failed, own.Problem = errors.Is(v.failure, drbd.ErrDisk), v.problem(s, own)
	if v.failure != nil && s.kernel.Connection == drbd.Down { // as without the module
		own.Waiting = own.State == copies.Current && !own.Failed
	}
	if s.kernel.Disk > drbd.Diskless {
		own.Address = v.m.cfg.Address.String()
	} else if v.failure == nil {
		own.Failed, own.Problem = s.spec.On(s.node).Failed, s.spec.On(s.node).Problem // nothing is known yet
	}
	if reflect.DeepEqual(&next.Spec, s.spec) || v.written == next.ResourceVersion {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := v.m.cfg.API.Update(ctx, next)
	if err != nil && !apierrors.IsConflict(err) {
		return err
	}
	v.written = s.record.ResourceVersion // the watch brings the next revision
	return nil
}

func (v *volume) problem(s situation, own *copies.Copy) string {
	var conflict string
	v.locked(func() { conflict = v.conflict })
	switch {
	case v.failure != nil:
		return v.failure.Error()
	case conflict != "":
		return conflict
	case own.Waiting:
		return s.waitsForPeer()
	case v.tries[drbd.Connect].count > 4:
		return fmt.Sprintf("DRBD keeps closing the connection; read dmesg, and check that no program has the TCP port %d", s.resource.Minor)
	}
	return ""
}

// drop needs the turn.
func (v *volume) drop() error {
	s, err := v.look(nil)
	if err == nil && s.kernel.Frozen {
		if s.wanted {
			err = v.m.Images.Abort(v.name)
		}
		if err == nil {
			err = v.do(drbd.Abandon, s.resource)
		}
	}
	if err == nil {
		err = v.do(drbd.Remove, s.resource)
	}
	if err != nil {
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
