package deploy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	renewInterval = 2 * time.Second
	// lockExpiry is how long a lock must go without a renewal before another command takes it over. The other command measures that
	// by its own clock.
	lockExpiry = 15 * time.Second
	// unlockTimeout bounds the release of a lock, which otherwise expires.
	unlockTimeout = 3 * time.Second
)

var (
	leases      = coordinationv1.SchemeGroupVersion.WithResource("leases")
	errLockLost = errors.New("the project's lock was deleted, or another command has taken it over: check holt project status, and run the command again")
)

// whileLocked runs the steps of a plan while it holds the project's Lease and watches its objects. It fails if another command holds
// the Lease, or has changed the project since the plan was made.
func (d *Deployed) whileLocked(ctx context.Context, p *plan, steps ...func(context.Context) error) error {
	defer d.view.Follow(ctx)()
	lease, err := d.lock(ctx)
	if apierrors.IsForbidden(err) {
		d.say("Warning: you may not write Leases in %s, so nothing keeps two deploys from running at once.", d.record.namespace)
		return runSteps(ctx, steps...)
	}
	if err != nil {
		return err
	}
	locked, cancel := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		cancel(d.renew(locked, lease))
	}()
	err = d.checkUnchanged(locked, p)
	if err == nil {
		err = runSteps(locked, steps...)
	}
	cancel(nil)
	<-stopped
	if errors.Is(context.Cause(locked), errLockLost) {
		return errLockLost
	}
	unlocking, stop := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
	defer stop()
	_ = d.deleteLease(unlocking, metav1.Preconditions{UID: &lease.UID}) // otherwise it expires
	return err
}

func (d *Deployed) leasePath() string {
	return client.Path(leases, d.record.namespace, d.record.name, "")
}

func (d *Deployed) lock(ctx context.Context) (*coordinationv1.Lease, error) {
	wanted := &coordinationv1.Lease{TypeMeta: metav1.TypeMeta{APIVersion: leases.GroupVersion().String(), Kind: "Lease"}}
	wanted.Name = d.record.name
	wanted.Spec.HolderIdentity = new(rand.Text())
	for {
		var lease coordinationv1.Lease
		request := client.Request{Method: http.MethodPost, Path: client.Path(leases, d.record.namespace, "", ""), Body: wanted}
		err := d.cluster.Do(ctx, request, &lease)
		if !apierrors.IsAlreadyExists(err) {
			return &lease, err
		}
		err = d.cluster.Do(ctx, client.Request{Method: http.MethodGet, Path: d.leasePath()}, &lease)
		switch {
		case apierrors.IsNotFound(err):
			continue
		case err != nil:
			return nil, err
		case ptr.Equal(lease.Spec.HolderIdentity, wanted.Spec.HolderIdentity): // the first answer got lost
			return &lease, nil
		}
		if err := d.awaitExpiry(ctx, &lease); err != nil {
			return nil, err
		}
	}
}

// awaitExpiry deletes the lock of a command that has died. It fails as soon as the holder shows that it is alive.
func (d *Deployed) awaitExpiry(ctx context.Context, held *coordinationv1.Lease) error {
	d.say("Another command has locked the project. Checking whether it is still running.")
	began := time.Now()
	for time.Since(began) < lockExpiry {
		if !sleep.For(ctx, pollInterval) {
			return ctx.Err()
		}
		var now coordinationv1.Lease
		err := d.cluster.Do(ctx, client.Request{Method: http.MethodGet, Path: d.leasePath()}, &now)
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		case now.ResourceVersion != held.ResourceVersion:
			return fmt.Errorf("another command has been changing the project %s since %s, so nothing was changed: wait until it has finished",
				d.name, now.CreationTimestamp.Local().Format(time.TimeOnly))
		}
	}
	err := d.deleteLease(ctx, metav1.Preconditions{UID: &held.UID, ResourceVersion: &held.ResourceVersion})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

func (d *Deployed) deleteLease(ctx context.Context, only metav1.Preconditions) error {
	return d.API.Do(ctx, client.Request{Method: http.MethodDelete, Path: d.leasePath(), Body: metav1.DeleteOptions{Preconditions: &only}}, nil)
}

// renew keeps the lock until ctx is done, or returns errLockLost. It tries again after other errors, because no other command can
// take the lock while the servers are unavailable.
func (d *Deployed) renew(ctx context.Context, lease *coordinationv1.Lease) error {
	for sleep.For(ctx, renewInterval) {
		patch := []map[string]any{
			{"op": "test", "path": "/metadata/uid", "value": lease.UID},
			{"op": "add", "path": "/spec/renewTime", "value": metav1.NowMicro()},
		}
		request := client.Request{Method: http.MethodPatch, Path: d.leasePath(), ContentType: string(types.JSONPatchType), Body: patch}
		if err := d.API.Do(ctx, request, nil); apierrors.IsNotFound(err) || apierrors.IsInvalid(err) {
			return errLockLost
		}
	}
	return nil
}

// checkUnchanged fails if another deploy has run since the plan was made, or if a workload has been stopped or started.
func (d *Deployed) checkUnchanged(ctx context.Context, p *plan) error {
	// The watches may not have caught up yet, so this asks the server.
	planned := map[object]object{d.record.object(): d.record.stored, d.history.key(): d.history.stored}
	for _, s := range p.steps() {
		if s.live != nil && isStoppable(s.live) {
			planned[s.live] = s.live
		}
	}
	if err := d.fetch(ctx, slices.Collect(maps.Keys(planned))...); err != nil {
		return err
	}
	live := d.state()
	for u, before := range planned {
		now := live.get(u)
		if now == nil {
			continue
		}
		isSame := before != nil && now.GetResourceVersion() == before.GetResourceVersion()
		if isStoppable(u) {
			isSame = isStopped(now) == isStopped(before)
		}
		if !isSame {
			return fmt.Errorf("another command has changed the project %s in the meantime, so nothing was changed: run this one again", d.name)
		}
	}
	return nil
}
