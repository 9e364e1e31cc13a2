package volume

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// Safeguard takes a recovery point before a command changes data for good.
type Safeguard struct {
	// ConfirmWithout is called if that has failed, and returns an error unless the user wants to continue. Nil stops the command.
	ConfirmWithout func() error
}

// Take returns the ID of a new recovery point. It returns "" if the command may continue without one.
func (s *Safeguard) Take(ctx context.Context, c Cluster, namespace, reason string) (string, error) {
	if volumebackup.IsSystemNamespace(namespace) {
		c.notef("No recovery point was taken, because the namespace %s cannot have any.", namespace)
		return "", nil
	}
	point, err := c.TakePoint(ctx, namespace, reason)
	if err == nil {
		err = WhyIncomplete(point)
	}
	status, _ := errors.AsType[*apierrors.StatusError](err)
	switch {
	case err == nil:
		c.notef("Took the recovery point %s of the namespace %s.", point.ID, namespace)
		for _, claim := range point.Claims {
			if claim.Backup == nil {
				c.notef("It lacks the data of PVC %s: %s", claim.Name, claim.Missing)
			}
		}
		return point.ID, nil
	case ctx.Err() != nil:
		return "", errors.New("interrupted; nothing was changed")
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err) && c.mayTakePoint(ctx, namespace):
		c.Note("No recovery point was taken, because some servers are too old for that.")
		return "", nil
	case status != nil && status.ErrStatus.Code == http.StatusPreconditionFailed:
		c.Note("No recovery point was taken, because the cluster has no backup location.")
		return "", nil
	case s.ConfirmWithout == nil:
		return "", fmt.Errorf("nothing was changed, because the recovery point of the namespace %s has failed: %w\n"+
			"Fix the cause, or pass --no-backup to continue without one", namespace, err)
	}
	c.notef("The recovery point of the namespace %s has failed: %v", namespace, err)
	return "", s.ConfirmWithout()
}

// mayTakePoint tells a missing right from an older server, which answers a namespace's users with 403 for a route that it lacks.
func (c Cluster) mayTakePoint(ctx context.Context, namespace string) bool {
	return c.checkRights(ctx, []right{{Verb: "update", Resource: "persistentvolumeclaims", Namespace: namespace}}) == nil
}
