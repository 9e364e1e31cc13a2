package rollout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/upgrade"
)

const (
	// fanOut is how many members are queried, or receive their binary, at once.
	fanOut = 4
	// retryTimeout is how long a failing request is retried. It is also the minimum wait for an unhealthy cluster.
	retryTimeout = time.Minute
)

// API is the cluster, with the rights of an administrator.
type API interface {
	Do(ctx context.Context, r client.Request, out any) error
}

// Options are the flags of holt upgrade.
type Options struct {
	Binaries  map[string]Binary
	Parallel  int
	Timeout   time.Duration
	SkipNodes []string
	DryRun    bool
}

type rollout struct {
	Options
	api API
	out *log.Logger
}

// Run upgrades the cluster, and prints each step.
func Run(ctx context.Context, api API, o Options, out io.Writer) error {
	r := &rollout{Options: o, api: api, out: log.New(out, "", 0)}
	// Each phase runs only if the previous one succeeded.
	pending, err := r.plan(ctx)
	servers := withRole(pending, roleServer)
	nodes := withRole(pending, roleNode)
	stage := func(m *member) error { return r.stage(ctx, m) }
	if err == nil {
		err = r.announceDefaults(ctx)
	}
	if err == nil {
		err = forEach(servers, 1, stage) // one at a time, so that the upload never slows the disks of a majority
	}
	if err == nil {
		err = forEach(nodes, fanOut, stage)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("nothing was changed:\n%w", err)
	case o.DryRun:
		r.out.Printf("all checks passed: %d to upgrade", len(pending))
	default:
		err = r.restartAll(ctx, servers, nodes)
		if err == nil {
			r.out.Printf("done: %d upgraded", len(pending))
			return nil
		}
		err = fmt.Errorf("%w\nthe upgrade has stopped: run it again to resume, or with the old binary to undo it", err)
	}
	if ctx.Err() != nil && o.DryRun {
		return errors.New("interrupted; nothing was changed")
	}
	if ctx.Err() != nil {
		return errors.New("interrupted: a machine that is restarting will finish or roll back by itself; run the command again to resume")
	}
	// Remove the uploaded binaries. A failure does not matter, because a member also removes its upload when it stops.
	_ = forEach(pending, fanOut, func(m *member) error {
		return r.do(ctx, client.Request{Method: http.MethodDelete, Path: m.path()}, nil)
	})
	return err
}

// plan waits for a healthy cluster, and returns the members to upgrade.
// The caller must not upgrade any of them if there is an error.
func (r *rollout) plan(ctx context.Context) (pending []*member, err error) {
	var servers, nodes []*member
	if err := r.retry(ctx, max(retryTimeout, r.Timeout), func() error {
		var serversErr, nodesErr error
		// An unhealthy server comes with both a list and an error. Check the nodes too, to report all problems at once.
		servers, serversErr = r.servers(ctx)
		if servers != nil {
			nodes, nodesErr = r.nodes(ctx)
		}
		return errors.Join(serversErr, nodesErr)
	}); err != nil {
		return nil, err
	}
	for _, m := range slices.Concat(servers, nodes) {
		b, ok := r.Binaries[m.Arch]
		switch {
		case m.Child: // an agent that runs as a server's child is upgraded with that server
		case m.Running == b.Sum:
			r.out.Printf("%s: already runs this binary", m)
		case m.OptedOut:
			r.out.Printf("%s: skipped, because it has --remote-upgrade=false; run install.sh on its machine", m)
		case !ok:
			err = errors.Join(err, fmt.Errorf("%s needs a binary for %s: add it with another --to", m, m.Arch))
		default:
			pending = append(pending, m)
		}
	}
	if len(servers) < 3 && len(withRole(pending, roleServer)) > 0 {
		r.out.Print("with fewer than three servers, the API pauses while a server restarts")
	}
	r.printKeys(servers)
	return pending, errors.Join(err, r.checkSignatures(servers, pending))
}

func (r *rollout) restartAll(ctx context.Context, servers, nodes []*member) error {
	pending := map[string]bool{}
	for _, m := range servers {
		pending[m.name] = true
	}
	for {
		var next *member
		if err := r.retry(ctx, retryTimeout, func() (err error) {
			next, err = r.nextServer(ctx, pending)
			return err
		}); err != nil {
			return err
		}
		if next == nil {
			break
		}
		if err := r.restart(ctx, next); err != nil {
			return err
		}
		delete(pending, next.name)
	}
	return r.restartNodes(ctx, nodes)
}

// restartNodes restarts the nodes, and starts no further restart after a failure. The first upgraded node is a canary that
// is checked again before each restart, because a binary may pass its trial and fail only later.
func (r *rollout) restartNodes(ctx context.Context, nodes []*member) error {
	var failed atomic.Bool
	var canary atomic.Pointer[member]
	return forEach(nodes, r.Parallel, func(m *member) error {
		if first := canary.Load(); first != nil && !failed.Load() {
			// Refresh a copy, because other goroutines check the canary too.
			if err := r.retry(ctx, retryTimeout, func() error { return r.refresh(ctx, new(*first)) }); err != nil {
				failed.Store(true)
				return fmt.Errorf("%s has failed after being upgraded; see its log: %w", first, err)
			}
		}
		if failed.Load() {
			return nil
		}
		if err := r.restart(ctx, m); err != nil {
			failed.Store(true)
			return err
		}
		canary.CompareAndSwap(nil, m)
		return nil
	})
}

// nextServer returns the next server to restart, or nil if none is left. Followers come first. If only the leader is left,
// nextServer transfers its leadership away. It fails unless all servers are healthy.
func (r *rollout) nextServer(ctx context.Context, pending map[string]bool) (*member, error) {
	servers, err := r.servers(ctx)
	if err != nil {
		return nil, err
	}
	var leader *member
	for _, m := range servers {
		switch {
		case !pending[m.name]:
		case m.leads && len(servers) > 1:
			leader = m
		default:
			return m, nil
		}
	}
	if leader == nil {
		return nil, nil
	}
	bounded, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// Bypass r.do, which would treat a rejected transfer as permanent. It is worth retrying.
	if err := r.api.Do(bounded, client.Request{Method: http.MethodPost, Path: join.PathMembers + "/transfer", Body: struct{}{}}, nil); err != nil {
		return nil, fmt.Errorf("%s: transfer leadership: %w", leader, err)
	}
	r.out.Printf("%s: has transferred leadership", leader)
	return leader, nil
}

// restart restarts a member with the new binary, and waits until its trial is over.
func (r *rollout) restart(ctx context.Context, m *member) error {
	b := r.Binaries[m.Arch]
	from := m.Version
	if err := r.retry(ctx, retryTimeout, func() error {
		query := fmt.Sprintf("%s&timeout=%s", b.query(), r.Timeout)
		return r.do(ctx, client.Request{Method: http.MethodPost, Path: m.path(), Query: query}, nil)
	}); err != nil {
		return fmt.Errorf("%s: %w", m, err)
	}
	r.out.Printf("%s: restarting", m)
	limit := upgrade.StopTimeout + r.Timeout + retryTimeout
	if err := r.retry(ctx, limit, func() error { return r.refresh(ctx, m) }); err != nil {
		return fmt.Errorf("%s has not reported that it is ready; it may only be slow, so check holt status and its log: %w", m, err)
	}
	if m.Running != b.Sum {
		return fmt.Errorf("%s rolled back to %s, because %s; its log has the details", m, m.Version, m.Failure)
	}
	r.out.Printf("%s: upgraded from %s to %s", m, from, m.Version)
	return nil
}
