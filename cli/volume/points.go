package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"text/tabwriter"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// TakePoint takes a recovery point of a namespace. The point may be incomplete. An empty reason stands for "by hand".
func (c Cluster) TakePoint(ctx context.Context, namespace, reason string) (holtapi.RecoveryPoint, error) {
	last, err := c.follow(ctx, holtapi.PathTakeRecoveryPoint, url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamReason: {reason}}, namespace)
	if err != nil {
		return holtapi.RecoveryPoint{}, ExplainOldServers(err)
	}
	if last.Point == nil {
		return holtapi.RecoveryPoint{}, errors.New("the leader did not return the recovery point; see holt namespace backups " + namespace)
	}
	return *last.Point, nil
}

// ExplainOldServers gives a cause to the bare 404 with which an older server answers the routes of recovery points.
func ExplainOldServers(err error) error {
	if !apierrors.IsNotFound(err) {
		return err
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound,
		Message: "some servers are too old for recovery points; finish the upgrade, or back up and restore single volumes instead"}}
}

// Taken is the result of BackupAll.
type Taken struct {
	Points []holtapi.RecoveryPoint
	Claims []holtapi.BackedUpClaim
}

// BackupAll backs up a namespace, or all of them, and then the cluster's state. It takes recovery points, so that a recovery never
// gets objects that are newer than the data, and backs up claims one by one only where that is not possible. It continues after a
// failure, and returns what it has taken along with all errors.
func (c Cluster) BackupAll(ctx context.Context, namespace string) (taken Taken, errs error) {
	claims, err := c.Backups(ctx, namespace, "")
	if err != nil {
		return Taken{}, err
	}
	namespaces, err := c.namespacesWithPoints(ctx, namespace)
	if err != nil {
		return Taken{}, err
	}
	for _, name := range namespaces {
		last, err := c.follow(ctx, holtapi.PathTakeRecoveryPoint, url.Values{holtapi.ParamNamespace: {name}, holtapi.ParamIfChanged: {"true"}}, name)
		if ctx.Err() != nil {
			return taken, errors.Join(errs, err)
		}
		if apierrors.IsNotFound(err) {
			c.Note("No recovery points are taken, because some servers are too old for that.")
			break
		}
		if apierrors.IsForbidden(err) { // an older server also answers this for a route that it lacks
			c.notef("No recovery point of the namespace %s was taken: %v", name, err)
		} else if err != nil {
			errs = errors.Join(errs, fmt.Errorf("namespace %s: %w", name, err))
		}
		if last.Point != nil {
			taken.Points = append(taken.Points, *last.Point)
			taken.Claims = append(taken.Claims, last.Claims...)
			errs = errors.Join(errs, WhyIncomplete(*last.Point))
		}
	}
	for _, claim := range claims {
		if claim.Protection == nil || claim.Protection.State == volumebackup.Excluded || taken.covers(claim) {
			continue
		}
		more, err := c.BackUpClaim(ctx, claim.Namespace, claim.Name)
		if ctx.Err() != nil {
			return taken, errors.Join(errs, err)
		}
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s/%s: %w", claim.Namespace, claim.Name, err))
		}
		taken.Claims = append(taken.Claims, more...)
	}
	return taken, errors.Join(errs, c.BackUpState(ctx))
}

// covers reports whether a claim has got a backup, or a point has already reported why it has not.
func (t Taken) covers(claim holtapi.BackedUpClaim) bool {
	isSame := func(other holtapi.BackedUpClaim) bool {
		return other.Namespace == claim.Namespace && other.Name == claim.Name
	}
	wasTried := func(other holtapi.PointClaim) bool { return other.Name == claim.Name && !other.Skipped }
	hasTried := func(p holtapi.RecoveryPoint) bool {
		return p.Namespace == claim.Namespace && slices.ContainsFunc(p.Claims, wasTried)
	}
	return slices.ContainsFunc(t.Claims, isSame) || slices.ContainsFunc(t.Points, hasTried)
}

// namespacesWithPoints returns those of the selected namespaces that can get a point. The empty name selects all that the user may list.
func (c Cluster) namespacesWithPoints(ctx context.Context, selected string) (names []string, err error) {
	if selected != "" {
		return slices.DeleteFunc([]string{selected}, volumebackup.IsSystemNamespace), nil
	}
	all, err := list[corev1.Namespace](ctx, c.API, corev1.SchemeGroupVersion.WithResource("namespaces"), "", "")
	if apierrors.IsForbidden(err) {
		c.Note("No recovery points are taken, because you may not list the namespaces.")
		return nil, nil
	}
	for _, namespace := range all {
		if namespace.DeletionTimestamp == nil && !volumebackup.IsSystemNamespace(namespace.Name) {
			names = append(names, namespace.Name)
		}
	}
	return names, err
}

// WhyIncomplete returns an error for each part that a point lacks, or nil if it is complete.
func WhyIncomplete(point holtapi.RecoveryPoint) (errs error) {
	if point.Problem != "" {
		errs = fmt.Errorf("namespace %s: %s", point.Namespace, point.Problem)
	}
	for _, claim := range point.Claims {
		switch {
		case claim.Skipped:
		case claim.Backup == nil:
			errs = errors.Join(errs, fmt.Errorf("%s/%s: %s", point.Namespace, claim.Name, claim.Missing))
		case claim.Backup.Damaged:
			errs = errors.Join(errs, fmt.Errorf("%s/%s: the repository of its backup is damaged; take another backup, which begins a new one",
				point.Namespace, claim.Name))
		}
	}
	return errs
}

// ForgetPoints deletes the recovery points of the deleted namespaces with a name, and says how many there were.
func (c Cluster) ForgetPoints(ctx context.Context, namespace string) error {
	last, err := c.follow(ctx, holtapi.PathForgetRecoveryPoints, url.Values{holtapi.ParamNamespace: {namespace}}, namespace)
	if err != nil {
		return ExplainOldServers(err)
	}
	c.notef("Deleted %s of the namespace %s. The backups of its volumes are still there; see holt volume backups -n %[2]s.",
		formatCount(int64(last.Forgotten), "recovery point"), namespace)
	return nil
}

// PrintPoints prints a table of recovery points.
func PrintPoints(out io.Writer, points []holtapi.RecoveryPoint, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAMESPACE\tPOINT\tTAKEN\tAGE\tSTATE\tOBJECTS\tVOLUMES\tSIZE\tREASON")
	for _, point := range points {
		var saved int
		var bytes int64
		for _, claim := range point.Claims {
			if claim.Backup != nil {
				saved++
				bytes += claim.Backup.Bytes
			}
		}
		state := "Incomplete"
		if point.Complete {
			state = "Complete"
		}
		if !point.Undone.IsZero() {
			state += " (undone)"
		}
		if point.Foreign {
			state += " (deleted namespace)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%d/%d\t%s\t%s\n", point.Namespace, point.ID, formatTime(point.Taken), duration.HumanDuration(now.Sub(point.Taken)),
			state, point.Objects, saved, len(point.Claims), formatBytes(bytes), cmp.Or(point.Reason, "scheduled"))
	}
	return w.Flush()
}
