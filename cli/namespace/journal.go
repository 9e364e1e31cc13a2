package namespace

import (
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

const (
	// journalName is also the name of the restore's Lease and of its field manager.
	journalName = restorejournal.ConfigMap
	// runAnnotation of a claim has the ID of the restore that has begun to fill it.
	runAnnotation = "holt.dev/restore-run"
	// resumeWindow is how long a restore is resumed if it has left nothing half done. After that, the user means a new restore.
	resumeWindow = 15 * time.Minute
)

// journal lets a repeated command resume a restore.
type journal struct {
	restorejournal.Journal
	// isTrusted is set if only an administrator can have written the journal.
	isTrusted bool
}

// hasFilledVolumes reports whether pods may be using the restored data. j may be nil.
func (j *journal) hasFilledVolumes() bool {
	return j != nil && (j.Stage == restorejournal.Workloads || j.Stage == restorejournal.Ready)
}

// isResumedBy reports whether a command continues the restore. An administrator does not trust a journal that the namespace's editors
// can write, because it could skip the backup.
func (j *journal) isResumedBy(isAdmin bool, now time.Time) bool {
	if j == nil || isAdmin && !j.isTrusted {
		return false
	}
	return j.IsHalfDone() || now.Sub(j.Reached).Abs() < resumeWindow
}

// decodeJournal returns nil unless the annotations have a valid journal.
func decodeJournal(annotations map[string]string) *journal {
	if j, exists := restorejournal.Decode(annotations); exists {
		return &journal{Journal: j}
	}
	return nil
}

func journalMap(namespace string) object {
	u := &unstructured.Unstructured{}
	u.SetGroupVersionKind(apply.ConfigMap.WithVersion("v1"))
	u.SetNamespace(namespace)
	u.SetName(journalName)
	return u
}

// readJournal returns the journal of a restore into the namespace that this command may resume, or nil.
func (r *restorer) readJournal(ctx context.Context, namespace *corev1.Namespace) (*journal, error) {
	if j := decodeJournal(namespace.Annotations); j != nil {
		j.isTrusted = true
		if j.isResumedBy(r.isAdmin, time.Now()) {
			return j, nil
		}
	}
	stored, err := r.applier.Get(ctx, journalMap(namespace.Name))
	if stored == nil {
		return nil, err
	}
	j := decodeJournal(stored.GetAnnotations())
	if !j.isResumedBy(r.isAdmin, time.Now()) || j.From != namespace.Name || j.Trashed != "" {
		return nil, nil
	}
	return j, nil
}

// advance records that the restore has reached a stage.
func (r *restorer) advance(ctx context.Context, next restorejournal.Stage) (err error) {
	r.journal.Stage = next
	r.journal.Reached = time.Now().UTC()
	if r.isAdmin {
		err = r.annotateNamespace(ctx, r.journal.Encode())
	} else {
		u := journalMap(r.target())
		annotate(u, restorejournal.Annotation, r.journal.Encode())
		err = r.applier.Apply(ctx, u)
	}
	if err != nil {
		return fmt.Errorf("record the progress of the restore: %w", err)
	}
	return nil
}

func (r *restorer) removeJournal(ctx context.Context) error {
	stored, err := r.applier.Get(ctx, journalMap(r.target()))
	if stored != nil {
		err = r.applier.Delete(ctx, stored, metav1.DeletePropagationBackground)
	}
	if err == nil && r.isAdmin {
		err = r.annotateNamespace(ctx, nil)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("record the end of the restore: %w", err)
	}
	return nil
}

// annotateNamespace sets the journal, or removes it if value is nil. It never writes to a later namespace of the same name.
func (r *restorer) annotateNamespace(ctx context.Context, value any) error {
	return r.patchNamespace(ctx, map[string]any{"annotations": map[string]any{restorejournal.Annotation: value}})
}

func (r *restorer) patchNamespace(ctx context.Context, metadata map[string]any) error {
	metadata["uid"] = r.namespace.UID
	request := client.Request{Method: http.MethodPatch, Path: client.Path(namespaces, "", r.target(), ""), Query: managerQuery,
		ContentType: string(types.MergePatchType), Body: map[string]any{"metadata": metadata}, Idempotent: true}
	return r.applier.Do(ctx, request, nil)
}
