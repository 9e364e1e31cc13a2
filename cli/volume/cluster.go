package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	pollInterval = 250 * time.Millisecond
	// stepTimeout limits each wait for a step that copies no data.
	stepTimeout = 2 * time.Minute
)

var (
	claims  = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	volumes = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
	nodes   = corev1.SchemeGroupVersion.WithResource("nodes")
	pods    = corev1.SchemeGroupVersion.WithResource("pods")

	namespaces     = corev1.SchemeGroupVersion.WithResource("namespaces")
	configMaps     = corev1.SchemeGroupVersion.WithResource("configmaps")
	quotas         = corev1.SchemeGroupVersion.WithResource("resourcequotas")
	storageClasses = storagev1.SchemeGroupVersion.WithResource("storageclasses")
)

// Cluster runs the commands.
type Cluster struct {
	API *client.Client
	// Note prints a line for the user. Progress shows a step; a total of zero means that the size is unknown.
	Note     func(line string)
	Progress func(step string, done, total int64)
}

func (c Cluster) notef(format string, args ...any) { c.Note(fmt.Sprintf(format, args...)) }

func (c Cluster) claim(ctx context.Context, namespace, name string) (*corev1.PersistentVolumeClaim, error) {
	claim := &corev1.PersistentVolumeClaim{}
	err := c.API.Get(ctx, claims, namespace, name, claim)
	return claim, explainNotFound(err, namespace)
}

// explainNotFound adds the namespace to the error about a missing object.
func explainNotFound(err error, namespace string) error {
	if !apierrors.IsNotFound(err) {
		return err
	}
	return fmt.Errorf("%w in the namespace %q; to select another namespace, use -n", err, namespace)
}

func (c Cluster) record(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record := &copies.VolumeCopies{}
	return record, c.API.Get(ctx, copies.Resource, "", name, record)
}

func (c Cluster) volumeOf(ctx context.Context, claim *corev1.PersistentVolumeClaim) (stored, error) {
	if claim.Status.Phase != corev1.ClaimBound {
		return stored{}, fmt.Errorf("claim %s is %s and has no volume", claim.Name, claim.Status.Phase)
	}
	return c.volume(ctx, claim.Spec.VolumeName)
}

func (c Cluster) volume(ctx context.Context, name string) (v stored, err error) {
	v = stored{name: name, pv: &corev1.PersistentVolume{}}
	if err := c.API.Get(ctx, volumes, "", name, v.pv); err != nil {
		return v, err
	}
	if hasRecord(v.pv) {
		v.record, err = c.record(ctx, name)
		return v, err
	}
	if !isLocal(v.pv) {
		return v, errForeign(name)
	}
	return v, nil
}

func list[T any](ctx context.Context, api *client.Client, r schema.GroupVersionResource, namespace, selector string) (all []T, err error) {
	query := url.Values{"limit": {"500"}, "fieldSelector": {selector}}
	for {
		var page struct {
			Metadata struct{ Continue string }
			Items    []T
		}
		request := client.Request{Method: http.MethodGet, Path: client.Path(r, namespace, "", ""), Query: query.Encode()}
		if err := api.Do(ctx, request, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Items...)
		if page.Metadata.Continue == "" {
			return all, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

// records lists VolumeCopies objects.
func (c Cluster) records(ctx context.Context, selector string) ([]copies.VolumeCopies, error) {
	return list[copies.VolumeCopies](ctx, c.API, copies.Resource, "", selector)
}

func isReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

func (c Cluster) readyNode(ctx context.Context, name string) (*corev1.Node, error) {
	node := &corev1.Node{}
	if name == "" {
		return nil, errors.New("the volume has no up-to-date (Current) copy; see holt volume list")
	}
	if err := c.API.Get(ctx, nodes, "", name, node); err != nil {
		return nil, err
	}
	if !isReady(node) {
		return nil, fmt.Errorf("node %s is not Ready; see holt why node/%[1]s", name)
	}
	return node, nil
}

// explainAgentError rewrites the error that means that no server can reach an agent.
func explainAgentError(node string, err error) error {
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok && apierrors.IsServiceUnavailable(status) {
		return fmt.Errorf("node %s does not answer: %w", node, status) // the client has the same error from each server
	}
	return err
}

// stream starts to read an archive from an agent. The stream is closed when ctx is canceled.
func (c Cluster) stream(ctx context.Context, node string, r client.Request) (*transfer.Receiver, error) {
	body, err := c.API.Stream(ctx, r)
	if err != nil {
		return nil, explainAgentError(node, err)
	}
	context.AfterFunc(ctx, func() { body.Close() })
	return transfer.NewReceiver(body)
}

// upload sends an archive to an agent. If reading the archive fails, upload returns that error, because the agent's
// error is only a consequence of it.
func (c Cluster) upload(ctx context.Context, node string, r client.Request, archive *meter) error {
	r.Body = func() (io.ReadCloser, error) {
		if archive.done.Load() > 0 {
			return nil, errors.New("the transfer was cut off")
		}
		return io.NopCloser(archive), nil
	}
	archive.atEnd = sync.OnceFunc(func() { c.notef("Node %s is syncing and verifying the data.", node) })
	err := c.API.Do(ctx, r, nil)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case archive.failure.Load() != nil:
		return *archive.failure.Load()
	default:
		return explainAgentError(node, err)
	}
}

// finalError marks an error after which await does not try again.
type finalError struct{ error }

// isPermanent reports whether the server will keep rejecting a request until somebody fixes the cause.
func isPermanent(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	diskIsFull := ok && status.ErrStatus.Code == http.StatusInsufficientStorage
	return diskIsFull || apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsNotFound(err)
}

// await calls try until it succeeds or fails permanently. On a timeout, it returns the last error from before the timeout,
// which says more than "deadline exceeded".
func await(ctx context.Context, limit time.Duration, try func(context.Context) error) (last error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := try(ctx)
		if final, ok := errors.AsType[finalError](err); ok {
			return final.error
		}
		if err == nil || isPermanent(err) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !sleep.For(ctx, pollInterval) {
			return last
		}
	}
}

// change updates a record. It retries after a conflict or a lost response, so edit may see its own earlier change. It fails
// immediately after an error from edit, and after a permanent one.
func (c Cluster) change(ctx context.Context, name string, edit func(*copies.Spec) error) error {
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		record, err := c.record(ctx, name)
		if err != nil {
			return err
		}
		if err := edit(&record.Spec); err != nil {
			return finalError{err}
		}
		return c.API.Update(ctx, copies.Resource, record, "")
	})
}
