package deploy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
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

// whileLocked runs the steps while it holds the project's Lease. It fails if another command holds that, or has changed the
// project since this one read it.
func (r *run) whileLocked(ctx context.Context, steps ...func(context.Context) error) error {
	lease, err := r.lock(ctx)
	if apierrors.IsForbidden(err) {
		r.say("Warning: you may not write Leases in %s, so nothing keeps two deploys from running at once.", r.record.namespace)
		return runSteps(ctx, steps...)
	}
	if err != nil {
		return err
	}
	locked, cancel := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		cancel(r.renew(locked, lease))
	}()
	err = runSteps(locked, append([]func(context.Context) error{r.checkUnchanged}, steps...)...)
	cancel(nil)
	<-stopped
	if errors.Is(context.Cause(locked), errLockLost) {
		return errLockLost
	}
	unlocking, stop := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
	defer stop()
	_ = r.deleteLease(unlocking, metav1.Preconditions{UID: &lease.UID}) // otherwise it expires
	return err
}

func (r *run) leasePath() string { return client.Path(leases, r.record.namespace, r.record.name, "") }

func (r *run) lock(ctx context.Context) (*coordinationv1.Lease, error) {
	wanted := &coordinationv1.Lease{TypeMeta: metav1.TypeMeta{APIVersion: leases.GroupVersion().String(), Kind: "Lease"}}
	wanted.Name = r.record.name
	wanted.Spec.HolderIdentity = new(rand.Text())
	for {
		var lease coordinationv1.Lease
		request := client.Request{Method: http.MethodPost, Path: client.Path(leases, r.record.namespace, "", ""), Body: wanted}
		err := r.cluster.Do(ctx, request, &lease)
		if !apierrors.IsAlreadyExists(err) {
			return &lease, err
		}
		err = r.cluster.Do(ctx, client.Request{Method: http.MethodGet, Path: r.leasePath()}, &lease)
		switch {
		case apierrors.IsNotFound(err):
			continue
		case err != nil:
			return nil, err
		case ptr.Equal(lease.Spec.HolderIdentity, wanted.Spec.HolderIdentity): // the first answer got lost
			return &lease, nil
		}
		if err := r.awaitExpiry(ctx, &lease); err != nil {
			return nil, err
		}
	}
}

// awaitExpiry deletes the lock of a command that has died. It fails as soon as the holder shows that it is alive.
func (r *run) awaitExpiry(ctx context.Context, held *coordinationv1.Lease) error {
	r.say("Another command has locked the project. Checking whether it is still running.")
	began := time.Now()
	for time.Since(began) < lockExpiry {
		if !sleep.For(ctx, pollInterval) {
			return ctx.Err()
		}
		var now coordinationv1.Lease
		err := r.cluster.Do(ctx, client.Request{Method: http.MethodGet, Path: r.leasePath()}, &now)
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		case now.ResourceVersion != held.ResourceVersion:
			return fmt.Errorf("another command has been changing the project %s since %s, so nothing was changed: wait until it has finished",
				r.project.name, now.CreationTimestamp.Local().Format(time.TimeOnly))
		}
	}
	err := r.deleteLease(ctx, metav1.Preconditions{UID: &held.UID, ResourceVersion: &held.ResourceVersion})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

func (r *run) deleteLease(ctx context.Context, only metav1.Preconditions) error {
	return r.API.Do(ctx, client.Request{Method: http.MethodDelete, Path: r.leasePath(), Body: metav1.DeleteOptions{Preconditions: &only}}, nil)
}

// renew keeps the lock until ctx is done, or returns errLockLost. It tries again after other errors, because no other command can
// take the lock while the servers are unavailable.
func (r *run) renew(ctx context.Context, lease *coordinationv1.Lease) error {
	for sleep.For(ctx, renewInterval) {
		patch := []map[string]any{
			{"op": "test", "path": "/metadata/uid", "value": lease.UID},
			{"op": "add", "path": "/spec/renewTime", "value": metav1.NowMicro()},
		}
		request := client.Request{Method: http.MethodPatch, Path: r.leasePath(), ContentType: string(types.JSONPatchType), Body: patch}
		if err := r.API.Do(ctx, request, nil); apierrors.IsNotFound(err) || apierrors.IsInvalid(err) {
			return errLockLost
		}
	}
	return nil
}

// checkUnchanged fails if another deploy has run since the plan was made, or if a workload has been stopped or started.
func (r *run) checkUnchanged(ctx context.Context) error {
	errChanged := fmt.Errorf("another command has changed the project %s in the meantime, so nothing was changed: run this one again", r.project.name)
	for u, version := range map[object]string{r.record.object(): r.record.version, r.history.key(): r.history.version} {
		live, err := r.cluster.Get(ctx, u)
		if err != nil {
			return err
		}
		if live != nil && live.GetResourceVersion() != version {
			return errChanged
		}
	}
	for _, planned := range r.live {
		if !isStoppable(planned) {
			continue
		}
		live, err := r.cluster.Get(ctx, planned)
		if err != nil {
			return err
		}
		if live != nil && isStopped(live) != isStopped(planned) {
			return errChanged
		}
	}
	return nil
}
