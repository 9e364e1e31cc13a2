package apply

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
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
	errLockLost = errors.New("the lock was deleted, or another command has taken it over: check holt status, and run the command again")
)

// Lock is a Lease that keeps two commands from changing a project or a namespace at once.
type Lock struct {
	Applier         *Applier
	Namespace, Name string
	// Subject is what is locked, such as "the project shop", and Say prints a line.
	Subject string
	Say     func(format string, args ...any)
}

// Hold runs work while it holds the Lease. It fails if another command holds that, and cancels work if the Lease is lost.
func (l *Lock) Hold(ctx context.Context, work func(context.Context) error) error {
	lease, err := l.lock(ctx)
	if apierrors.IsForbidden(err) {
		l.Say("Warning: you may not write Leases in %s, so nothing keeps two deploys from running at once.", l.Namespace)
		return work(ctx)
	}
	if err != nil {
		return err
	}
	locked, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { cancel(l.renew(locked, lease)) })
	err = work(locked)
	cancel(nil)
	renewing.Wait()
	if errors.Is(context.Cause(locked), errLockLost) {
		return errLockLost
	}
	unlocking, stop := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
	defer stop()
	_ = l.deleteLease(unlocking, metav1.Preconditions{UID: &lease.UID}) // otherwise it expires
	return err
}

func (l *Lock) leasePath() string {
	return client.Path(leases, l.Namespace, l.Name, "")
}

func (l *Lock) lock(ctx context.Context) (*coordinationv1.Lease, error) {
	desired := &coordinationv1.Lease{TypeMeta: metav1.TypeMeta{APIVersion: leases.GroupVersion().String(), Kind: "Lease"}}
	desired.Name = l.Name
	desired.Spec.HolderIdentity = new(rand.Text())
	for {
		var lease coordinationv1.Lease
		request := client.Request{Method: http.MethodPost, Path: client.Path(leases, l.Namespace, "", ""), Body: desired}
		err := l.Applier.Do(ctx, request, &lease)
		if !apierrors.IsAlreadyExists(err) {
			return &lease, err
		}
		err = l.Applier.Do(ctx, client.Request{Method: http.MethodGet, Path: l.leasePath()}, &lease)
		switch {
		case apierrors.IsNotFound(err):
			continue
		case err != nil:
			return nil, err
		case ptr.Equal(lease.Spec.HolderIdentity, desired.Spec.HolderIdentity): // the first answer got lost
			return &lease, nil
		}
		if err := l.awaitExpiry(ctx, &lease); err != nil {
			return nil, err
		}
	}
}

// awaitExpiry deletes the lock of a command that has died. It fails as soon as the holder shows that it is alive.
func (l *Lock) awaitExpiry(ctx context.Context, held *coordinationv1.Lease) error {
	l.Say("Another command has locked %s. Checking whether it is still running.", l.Subject)
	began := time.Now()
	for time.Since(began) < lockExpiry {
		if !sleep.For(ctx, retryDelay) {
			return ctx.Err()
		}
		var now coordinationv1.Lease
		err := l.Applier.Do(ctx, client.Request{Method: http.MethodGet, Path: l.leasePath()}, &now)
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		case now.ResourceVersion != held.ResourceVersion:
			return fmt.Errorf("another command has been changing %s since %s, so nothing was changed: wait until it has finished",
				l.Subject, now.CreationTimestamp.Local().Format(time.TimeOnly))
		}
	}
	err := l.deleteLease(ctx, metav1.Preconditions{UID: &held.UID, ResourceVersion: &held.ResourceVersion})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

func (l *Lock) deleteLease(ctx context.Context, only metav1.Preconditions) error {
	return l.Applier.api.Do(ctx, client.Request{Method: http.MethodDelete, Path: l.leasePath(), Body: metav1.DeleteOptions{Preconditions: &only}}, nil)
}

// renew keeps the lock until ctx is done, or returns errLockLost. It tries again after other errors, because no other command can
// take the lock while the servers are unavailable.
func (l *Lock) renew(ctx context.Context, lease *coordinationv1.Lease) error {
	for sleep.For(ctx, renewInterval) {
		patch := []map[string]any{
			{"op": "test", "path": "/metadata/uid", "value": lease.UID},
			{"op": "add", "path": "/spec/renewTime", "value": metav1.NowMicro()},
		}
		request := client.Request{Method: http.MethodPatch, Path: l.leasePath(), ContentType: string(types.JSONPatchType), Body: patch}
		if err := l.Applier.api.Do(ctx, request, nil); apierrors.IsNotFound(err) || apierrors.IsInvalid(err) {
			return errLockLost
		}
	}
	return nil
}
