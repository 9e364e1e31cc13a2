package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/objects/writepath"
)

// delete removes an object, or marks it as terminating if finalizers or a grace period hold it.
func (wr *writer) delete(ctx context.Context, r *request) (response, error) {
	opts, dry, err := r.deleteOptions()
	if err != nil {
		return response{}, err
	}
	r.caller.deletion = opts
	done, err := wr.deleteOne(ctx, r, r.key(), opts, dry)
	if err != nil {
		return response{}, err
	}
	return r.deleted(done), nil
}

// deleted returns the response to a delete. That is a Status if the object is gone and its kind has no grace period, and
// otherwise the object.
func (r *request) deleted(done outcome) response {
	if done.removed && r.kind.GracePeriod == nil {
		return response{code: http.StatusOK, value: successStatus(r, string(done.object.Value.GetUID()))}
	}
	return response{code: http.StatusOK, object: done.object}
}

func (wr *writer) deleteOne(ctx context.Context, r *request, key fsm.Key, opts *metav1.DeleteOptions, dry bool) (outcome, error) {
	return wr.modify(ctx, r, key, dry, func(old *fsm.Object) (change, error) {
		d, err := writepath.BeforeDelete(r.kind, old.Value, opts, wr.now())
		return change{object: d.Object, remove: d.Remove, operation: admission.Delete}, err
	})
}

// deleteOptions reads the options from the body, or else from the query.
func (r *request) deleteOptions() (*metav1.DeleteOptions, bool, error) {
	opts := &metav1.DeleteOptions{}
	if len(r.body) > 0 {
		if err := r.decodeDeleteOptions(opts); err != nil {
			return nil, false, err
		}
	} else if err := queryDeleteOptions(r, opts); err != nil {
		return nil, false, err
	}
	if errs := metav1validation.ValidateDeleteOptions(opts); len(errs) > 0 {
		return nil, false, apierrors.NewInvalid(schema.GroupKind{Group: metav1.GroupName, Kind: "DeleteOptions"}, "", errs)
	}
	translateOrphanDependents(opts)
	dry, err := dryRun(append(slices.Clone(opts.DryRun), r.query["dryRun"]...))
	return opts, dry, err
}

// decodeDeleteOptions decodes the body. Clients set its apiVersion to v1, to meta.k8s.io/v1 or to that of the kind, and
// all three mean the same. It tries each of them, and returns the last error if none works.
func (r *request) decodeDeleteOptions(opts *metav1.DeleteOptions) error {
	var err error
	for _, gv := range []schema.GroupVersion{{Version: "v1"}, {Group: metav1.GroupName, Version: "v1"}, r.kind.GVK.GroupVersion()} {
		*opts = metav1.DeleteOptions{}
		err = r.decodeBody(opts, gv.WithKind("DeleteOptions"))
		if err == nil {
			return nil
		}
	}
	return err
}

func queryDeleteOptions(r *request, opts *metav1.DeleteOptions) error {
	if v := r.query.Get("gracePeriodSeconds"); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil {
			return badRequest("gracePeriodSeconds %q must be a number", v)
		}
		opts.GracePeriodSeconds = &n
	}
	if v := r.query.Get("propagationPolicy"); v != "" {
		p := metav1.DeletionPropagation(v)
		opts.PropagationPolicy = &p
	}
	if r.query.Has("orphanDependents") && opts.PropagationPolicy == nil {
		opts.PropagationPolicy = ptr.To(policyOf(isTrue(r.query, "orphanDependents")))
	}
	return nil
}

// translateOrphanDependents translates the deprecated orphanDependents into a propagation policy.
func translateOrphanDependents(opts *metav1.DeleteOptions) {
	//lint:ignore SA1019 the field is deprecated, but clients still send it
	if orphan := opts.OrphanDependents; orphan != nil {
		opts.PropagationPolicy = ptr.To(policyOf(*orphan))
	}
}

func policyOf(orphan bool) metav1.DeletionPropagation {
	if orphan {
		return metav1.DeletePropagationOrphan
	}
	return metav1.DeletePropagationBackground
}
