package namespace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	pollInterval = 100 * time.Millisecond
	// maxParallel bounds the requests that are sent together.
	maxParallel  = 8
	managerQuery = "fieldManager=" + journalName
)

var (
	namespaces = corev1.SchemeGroupVersion.WithResource("namespaces")
	claims     = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	volumes    = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
)

// Restore describes one run of holt namespace restore.
type Restore struct {
	Namespace string
	// Into is the name of a copy. It may be empty.
	Into string
	// At most one of Point, At and Trashed selects the source. AtText is At as the user has typed it.
	Point   string
	At      time.Time
	AtText  string
	Trashed types.UID

	// OnlyMissing adds the saved objects that an existing namespace lacks, and changes nothing else.
	OnlyMissing bool
	// IntoExisting allows the restore to enter a namespace other than the one that was saved.
	IntoExisting bool
	// ClaimHosts restores the Ingresses and routes whose hosts another namespace uses.
	ClaimHosts bool
	// DeleteNewerClaims deletes the claims that the source does not have.
	DeleteNewerClaims bool
	// RoleBindings restores the bindings of subjects other than the namespace's own ServiceAccounts.
	RoleBindings bool
	// CustomResources includes them in a copy.
	CustomResources bool
	// EmptyVolumes lets pods start on the claims whose data is missing.
	EmptyVolumes     bool
	NoBackup, DryRun bool
	// Timeout bounds each wait for pods to stop or to become ready, and for the deletion of the namespace.
	Timeout time.Duration

	// Out gets the plan and the result. Confirm returns an error unless the user agrees to the plan.
	Out     io.Writer
	Confirm func() error
	// ConfirmWithoutBackup returns an error unless the user agrees to continue although the present state could not be saved.
	ConfirmWithoutBackup func() error
}

func (o Restore) target() string { return cmp.Or(o.Into, o.Namespace) }

func (o Restore) isCopy() bool { return o.target() != o.Namespace }

// restorer carries out one restore.
type restorer struct {
	Cluster
	Restore
	applier *apply.Applier
	volumes volume.Cluster
	isAdmin bool
	// namespace is the target, or nil while that does not exist.
	namespace *corev1.Namespace
	// deleted is the UID of a namespace whose deletion the command has waited for.
	deleted types.UID
	// whyNoPoints is set if the cluster cannot have recovery points.
	whyNoPoints error
	// journal is nil until the restore has begun.
	journal *journal
	source  *source
	survey  *survey
	plan    *plan
}

// Restore brings back a deleted namespace, takes an existing one back to a recovery point, or makes a copy.
func (c Cluster) Restore(ctx context.Context, o Restore) error {
	if strings.HasPrefix(o.Namespace, "kube-") || strings.HasPrefix(o.Into, "kube-") {
		return errors.New("the namespaces that begin with kube- are part of the cluster itself; to restore them, see holt snapshot restore --help")
	}
	if o.Into == o.Namespace {
		return errors.New("a copy needs another name than the original; to restore the namespace itself, leave out --into")
	}
	r := &restorer{Cluster: c, Restore: o, applier: apply.New(c.API, journalName),
		volumes: volume.Cluster{API: c.API, Note: c.Note, Progress: c.Progress}}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.plan.print(o.Out, time.Now()); err != nil {
		return err
	}
	if err := r.tryWrites(ctx); err != nil {
		return err
	}
	hasWork := slices.ContainsFunc(r.plan.steps, func(s *step) bool { return s.action != keeps })
	if o.OnlyMissing && !hasWork {
		c.Note("There is nothing to add. To look in an earlier recovery point, pass --point or --at.")
		return nil
	}
	if o.DryRun {
		return nil
	}
	if err := o.Confirm(); err != nil {
		return err
	}
	if o.OnlyMissing {
		return r.addMissing(ctx)
	}
	return r.execute(ctx)
}

// prepare makes the plan.
func (r *restorer) prepare(ctx context.Context) (err error) {
	err = r.volumes.CheckAllRights(ctx)
	if err != nil && !apierrors.IsForbidden(err) {
		return err
	}
	r.isAdmin = err == nil
	if !r.isAdmin && (r.isCopy() || r.IntoExisting || r.Trashed != "") {
		return errors.New("only a cluster administrator can copy a namespace or restore a deleted one; " +
			"to go back to one of the namespace's own recovery points, see holt namespace backups " + r.Namespace)
	}
	if err := r.readTarget(ctx); err != nil {
		return err
	}
	if r.OnlyMissing && (r.namespace == nil || r.journal != nil) {
		return fmt.Errorf("the namespace %s is deleted or partly restored, so restore it without --only-missing first", r.target())
	}
	if r.source, err = r.chooseSource(ctx); err != nil {
		return err
	}
	if r.survey, err = r.surveyCluster(ctx); err != nil {
		return err
	}
	r.plan, err = makePlan(r.source, r.survey, r.Restore)
	return err
}

// readTarget reads the target namespace and its journal. It waits for a deletion that is under way.
func (r *restorer) readTarget(ctx context.Context) error {
	err := r.await(ctx, func() (string, error) {
		r.namespace = nil
		live := &corev1.Namespace{}
		err := r.applier.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(namespaces, "", r.target(), "")}, live)
		switch {
		case !r.isAdmin && (apierrors.IsForbidden(err) || apierrors.IsNotFound(err) || live.DeletionTimestamp != nil):
			return "", fmt.Errorf("you have no access to the namespace %s; if it was deleted, ask a cluster administrator to restore it", r.target())
		case apierrors.IsNotFound(err):
			return "", nil
		case err != nil:
			return "", err
		case live.DeletionTimestamp == nil:
			r.namespace = live
			return "", nil
		case r.deleted == "":
			r.Note("Waiting until the deletion of the namespace " + r.target() + " has finished, which needs the nodes of all its pods.")
		}
		r.deleted = live.UID
		return fmt.Sprintf("the namespace %s is still being deleted; if holt status shows a node that is down, start it or delete its Node, "+
			"and otherwise see kubectl describe namespace %[1]s", r.target()), nil
	})
	if err != nil || r.namespace == nil {
		return err
	}
	r.journal, err = r.readJournal(ctx, r.namespace)
	return err
}

// await calls check until it fails, or names nothing that is still pending.
func (r *restorer) await(ctx context.Context, check func() (pending string, err error)) error {
	began := time.Now()
	for {
		pending, err := check()
		waited := time.Since(began)
		switch {
		case err != nil || pending == "":
			return err
		case waited > r.Timeout:
			return fmt.Errorf("after the --timeout of %s, %s", r.Timeout, pending)
		case !sleep.For(ctx, min(pollInterval+waited/20, time.Second)):
			return errors.New("interrupted")
		}
	}
}

// together calls do for all items, several at a time, and returns the first error.
func together[T any](items []T, do func(T) error) error {
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for _, item := range items {
		group.Go(func() error { return do(item) })
	}
	return group.Wait()
}
