package fence

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
)

const (
	// askTimeout is enough to find another server when one is silent, and for a slow witness.
	askTimeout = 4 * time.Second
	// overdue is the age of a permit at which the witnesses are asked.
	overdue = interval + interval/4
)

// errLost means that the servers have marked the node as lost, and so deny the permit.
var errLost = errors.New("the cluster has marked this node as lost; the node must report its status first")

// permit is the node's permission to run fenced pods. The servers renew it, or the witnesses while no server does.
type permit struct {
	cfg     Config
	log     *slog.Logger
	synced  func() bool
	renewed chan struct{} // holds a value after a renewal

	asking        chan struct{} // holds a value while the servers are asked
	asked         time.Duration // when the last request that the servers confirmed was sent; guarded by asking
	failureLogged bool          // the current series of failures has been logged; guarded by asking

	mu    sync.Mutex
	began time.Duration // when the last request that servers or witnesses confirmed was sent; guarded by mu
	// lists has every list of witnesses that the Node may have: the last one that this process is known to have written, and
	// those of its later writes without an answer. It is empty if the Node may have any list. Both are guarded by mu.
	lists []fence.Witnesses
	value string // of the annotation; empty unless the last write has succeeded
}

// latest returns when the last confirmed request was sent. It reports false before the first confirmation.
func (p *permit) latest() (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.began, p.began > 0
}

func (p *permit) renew(began time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began = max(p.began, began)
	select {
	case p.renewed <- struct{}{}:
	default:
	}
}

// askServers asks the servers to confirm the node, and returns when the confirmed request was sent. If the last
// confirmation is younger than maxAge, it is reused. It fails if the Node cannot be read, or if the cluster has marked it
// as lost.
func (p *permit) askServers(ctx context.Context, maxAge time.Duration) (time.Duration, error) {
	select {
	case p.asking <- struct{}{}:
		defer func() { <-p.asking }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	now := p.cfg.Now()
	if p.asked > 0 && now-p.asked < maxAge {
		return p.asked, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	node, err := p.cfg.Node(ctx)
	if err == nil && fence.Lost(node) {
		err = errLost
	}
	if err != nil && !p.failureLogged {
		p.log.Warn("cannot confirm that the cluster still considers this node alive; if this continues, pods that must not run twice will be killed", "error", err)
	}
	p.failureLogged = err != nil
	if err != nil {
		return 0, err
	}
	p.asked = now
	p.renew(now)
	// The node is confirmed either way, so a failure is only logged. The next confirmation tries again.
	if err := p.appoint(ctx, node); err != nil {
		p.log.Info("failed to update the node's witnesses; will retry", "error", err)
	}
	return now, nil
}

// appoint brings the witnesses in the Node up to date. The Node is current and not lost.
func (p *permit) appoint(ctx context.Context, node *corev1.Node) error {
	var wanted fence.Witnesses
	var usable bool
	if p.synced() {
		wanted, usable = fence.ChooseWitnesses(p.cfg.Name, p.cfg.Nodes())
	}
	if !usable {
		p.setLists(nil, "")
		return nil // an annotation that stays only makes the leader more careful
	}
	lists, value := p.appointed()
	if value != "" && value == node.Annotations[fence.WitnessesAnnotation] && slices.Equal(lists[0], wanted) {
		return nil
	}
	stored, _ := fence.WitnessesOf(node)
	if node.Annotations[fence.WitnessesAnnotation] == "" || !contains(lists, stored) {
		lists = nil
	} else if !contains(lists, wanted) {
		lists = append(slices.Clip(lists), wanted) // a write that fails may take effect all the same
	}
	p.setLists(lists, "")
	value = wanted.Value(time.Now())
	metav1.SetMetaDataAnnotation(&node.ObjectMeta, fence.WitnessesAnnotation, value)
	err := p.cfg.UpdateNode(ctx, node)
	if err == nil {
		p.setLists([]fence.Witnesses{wanted}, value)
	}
	return err
}

func contains(lists []fence.Witnesses, w fence.Witnesses) bool {
	return slices.ContainsFunc(lists, func(list fence.Witnesses) bool { return slices.Equal(list, w) })
}

func (p *permit) appointed() ([]fence.Witnesses, string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lists, p.value
}

func (p *permit) setLists(lists []fence.Witnesses, value string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lists = lists
	p.value = value
}

// askWitnesses renews a permit that the servers have not renewed in time, if each list of witnesses vouches for the node.
func (p *permit) askWitnesses(ctx context.Context) {
	now := p.cfg.Now()
	lists, _ := p.appointed()
	if began, _ := p.latest(); len(lists) == 0 || now-began < overdue {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var refused atomic.Bool
	var wg sync.WaitGroup
	for _, witnesses := range lists {
		wg.Go(func() {
			if !witnesses.Vouch(ctx, p.cfg.Confirm, p.cfg.Name) {
				refused.Store(true)
			}
		})
	}
	wg.Wait()
	if !refused.Load() {
		p.renew(now)
	}
}
