package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// errYielded means that a chore has not begun or has stopped early, because another operation needs its repository.
var errYielded = errors.New("another operation needs the repository")

// deletionsIn names the turn that keeps files from being deleted from a repository. A volume's own turn has the volume's name,
// which cannot contain a slash.
func deletionsIn(repository string) string { return "deletions/" + repository }

// turnsPerNamespace keeps one tenant from running any number of restics.
const turnsPerNamespace = 5

// nextOfNamespace names one of the turns that the backups on demand of a namespace share.
func (t *turns) nextOfNamespace(namespace string) string {
	return fmt.Sprintf("namespace/%s/%d", namespace, t.requests.Add(1)%turnsPerNamespace)
}

// turns lets one operation at a time work on each volume. The zero value is ready to use.
type turns struct {
	mu      sync.Mutex
	holders map[string]*turn // guarded by mu
	// interrupted has the chores whose last run was cut short, by the names of their turn. It is guarded by mu.
	interrupted map[string]bool
	// requests counts the calls of nextOfNamespace.
	requests atomic.Uint64
}

type turn struct {
	done chan struct{}
	// yield asks the holder to stop early. It is nil for a holder that does not.
	yield func()
	// isRepeated marks a chore that has been cut short before.
	isRepeated bool
}

// holderOf must be called with mu held.
func (t *turns) holderOf(names []string) *turn {
	at := slices.IndexFunc(names, func(name string) bool { return t.holders[name] != nil })
	if at < 0 {
		return nil
	}
	return t.holders[names[at]]
}

// tryTake takes the turn for all names at once. If one is taken, it returns nil and that name's holder.
func (t *turns) tryTake(yield func(), names ...string) (release func(), holder *turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if holder := t.holderOf(names); holder != nil {
		return nil, holder
	}
	if t.holders == nil {
		t.holders = map[string]*turn{}
		t.interrupted = map[string]bool{}
	}
	own := &turn{done: make(chan struct{}), yield: yield, isRepeated: t.interrupted[choreKey(names)]}
	for _, name := range names {
		t.holders[name] = own
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, name := range names {
			delete(t.holders, name)
		}
		close(own.done)
	}, nil
}

// take waits for the turn, and asks its holders to yield.
func (t *turns) take(ctx context.Context, names ...string) (release func(), err error) {
	return t.await(ctx, names, func(*turn) bool { return true })
}

// takeScheduled is like take, but lets a chore finish at its second run. A prune that lasts longer than the interval of the backups
// would otherwise never end.
func (t *turns) takeScheduled(ctx context.Context, names ...string) (release func(), err error) {
	return t.await(ctx, names, func(holder *turn) bool { return !holder.isRepeated })
}

func (t *turns) await(ctx context.Context, names []string, mayInterrupt func(*turn) bool) (release func(), err error) {
	for {
		release, holder := t.tryTake(nil, names...)
		if holder == nil {
			return release, nil
		}
		if holder.yield != nil && mayInterrupt(holder) {
			holder.yield()
		}
		select {
		case <-holder.done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// whenIdle calls do with the turn, unless that is taken. The context of do is canceled if another operation waits for the turn.
func (t *turns) whenIdle(ctx context.Context, names []string, do func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	release, holder := t.tryTake(func() { cancel(errYielded) }, names...)
	if holder != nil {
		return errYielded
	}
	defer release()
	err := do(ctx)
	isInterrupted := err != nil && ctx.Err() != nil
	t.noteChore(names, isInterrupted)
	if isInterrupted {
		return context.Cause(ctx)
	}
	return err
}

func choreKey(names []string) string { return strings.Join(names, " ") }

func (t *turns) noteChore(names []string, isInterrupted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !isInterrupted {
		delete(t.interrupted, choreKey(names))
		return
	}
	t.interrupted[choreKey(names)] = true
}
