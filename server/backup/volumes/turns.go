package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	// requests counts the calls of nextOfNamespace.
	requests atomic.Uint64
}

type turn struct {
	done chan struct{}
	// yield asks the holder to stop early. It is nil for a holder that does not.
	yield func()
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
	}
	own := &turn{done: make(chan struct{}), yield: yield}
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
	for {
		release, holder := t.tryTake(nil, names...)
		if holder == nil {
			return release, nil
		}
		if holder.yield != nil {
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
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
