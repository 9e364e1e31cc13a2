package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/tenants"
	"github.com/holt-project/holt/server/registry/blobs"
)

// BackupReader passes a blob from the backup location to use.
type BackupReader func(b images.Blob, use func(io.Reader) error) error

// restoration copies the images of a saved namespace into a namespace that exists. It takes the same steps as a push.
type restoration struct {
	*Registry
	// call pushes to the target namespace, and from is the space of the saved one.
	call *call
	from string
	// backup is nil if the cluster has no location.
	backup BackupReader
	// manifests has the saved manifests, and results the outcome for those that were tried. Both are indexed by name.
	manifests map[string]images.ManifestSpec
	results   map[string]error
}

// restore writes the saved manifests and tags. It goes on if an image cannot be restored, and returns the first such error.
func (r *restoration) restore(ctx context.Context, saved holtapi.SavedNamespace) (failure error) {
	manifests, err := savedObjects[images.Manifest](saved, "ImageManifest")
	if err != nil {
		return err
	}
	tags, err := savedObjects[images.Tag](saved, "ImageTag")
	if err != nil {
		return err
	}
	for _, m := range manifests {
		r.manifests[m.Name] = m.Spec
	}
	noteFailure := func(name string, err error) {
		if err != nil && failure == nil {
			failure = fmt.Errorf("restore the image %s: %w", name, err)
		}
	}
	for _, tag := range tags {
		noteFailure(tag.Name, r.restoreTag(ctx, tag.Spec))
	}
	for _, m := range manifests {
		err := r.restoreManifest(ctx, m.Name)
		if m.Spec.UnusedSince.IsZero() { // an image that was about to be collected must not fail the restore
			noteFailure(m.Name, err)
		}
	}
	return failure
}

// savedObjects decodes the saved objects of one of the registry's kinds.
func savedObjects[T any](saved holtapi.SavedNamespace, kind string) (objects []*T, err error) {
	for _, u := range saved.Objects {
		if u.GroupVersionKind() != images.Tags.GroupVersion().WithKind(kind) {
			continue
		}
		obj := new(T)
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, obj); err != nil {
			return nil, fmt.Errorf("decode the saved %s %s: %w", kind, u.GetName(), err)
		}
		objects = append(objects, obj)
	}
	return objects, nil
}

func (r *restoration) restoreTag(ctx context.Context, tag images.TagSpec) error {
	name := images.ManifestName(tag.Repository, tag.Digest)
	if _, isSaved := r.manifests[name]; !isSaved {
		return nil // the tag was about to be collected
	}
	if err := r.restoreManifest(ctx, name); err != nil {
		return err
	}
	return r.publishAs(ctx, r.manifests[name], tag.Tag)
}

// restoreManifest restores a manifest after its members. It tries each one only once.
func (r *restoration) restoreManifest(ctx context.Context, name string) (err error) {
	if result, wasTried := r.results[name]; wasTried {
		return result
	}
	spec, isSaved := r.manifests[name]
	if !isSaved {
		return fmt.Errorf("its member %s was not saved", name)
	}
	r.results[name] = nil
	defer func() { r.results[name] = err }()
	for _, member := range spec.Manifests {
		if err := r.restoreManifest(ctx, images.ManifestName(spec.Repository, member)); err != nil {
			return err
		}
	}
	for _, b := range spec.Blobs {
		if err := r.copyBlob(ctx, b); err != nil {
			return err
		}
	}
	return r.publishAs(ctx, spec, "")
}

// publishAs writes a manifest whose blobs some server has, and the tag unless that is empty.
func (r *restoration) publishAs(ctx context.Context, spec images.ManifestSpec, tag string) error {
	r.call.ref = images.Reference{Namespace: r.call.ref.Namespace, Name: spec.Repository, Tag: tag}
	space := r.call.space
	// The view of the call must have the members, which were written since it was taken.
	if err := r.admit(ctx, r.call); err != nil {
		return err
	}
	if r.call.space != space {
		r.call.space = space // so that the remaining images fail too
		return newError(http.StatusConflict, "NAME_UNKNOWN", "namespace %s was deleted during the restore", r.call.ref.Namespace)
	}
	err := r.commit(ctx, r.call, spec)
	r.call.space = space
	return err
}

// copyBlob gives the target namespace a blob, from the servers' disks or else from the location.
func (r *restoration) copyBlob(ctx context.Context, b images.Blob) error {
	if size, err := r.Replica.Size(ctx, r.call.key(b.Digest)); err == nil && size == b.Size {
		return nil
	}
	store := func(content io.Reader) error { return r.storeBlob(b, content) }
	content, err := r.Replica.Open(ctx, r.from, b)
	if err == nil {
		err = store(content)
		_ = content.Close() // store has returned any error of reading
	}
	if err == nil || r.backup == nil || errors.Is(err, blobs.ErrNoRoom) {
		return err
	}
	err = r.backup(b, store)
	if err == nil || errors.Is(err, blobs.ErrNoRoom) {
		return err
	}
	// The error shows where the backups are stored, which a namespace's users must not learn.
	r.Replica.Log.Error("could not restore a pushed image from the backup location", "namespace", r.call.ref.Namespace, "error", err)
	return fmt.Errorf("no server has the blob %s, and it cannot be read from the backup location; the leader's log says why", b.Digest)
}

func (r *restoration) storeBlob(b images.Blob, content io.Reader) error {
	tenant := tenants.Of(r.call.view, r.call.ref.Namespace)
	w, err := r.Replica.Create(blobs.Owner{Space: r.call.space, Tenant: &tenant})
	if err != nil {
		return err
	}
	defer w.Close()
	if err := w.Append(content, b.Size); err != nil {
		return err
	}
	return w.Commit(r.call.key(b.Digest))
}
