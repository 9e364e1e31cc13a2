package volume

import (
	"context"
	"fmt"
	"net/http"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

var accessReviews = authorizationv1.SchemeGroupVersion.WithResource("selfsubjectaccessreviews")

// right is a request that the user must be allowed to make.
type right = authorizationv1.ResourceAttributes

func rightOnClaim(verb string, claim *corev1.PersistentVolumeClaim) right {
	return right{Verb: verb, Resource: claims.Resource, Namespace: claim.Namespace, Name: claim.Name}
}

// rightsToFill returns what an import needs once it has asked for a new volume on the node. It must check them beforehand,
// or it would leave an empty volume behind, and a claim that no pod can use.
func rightsToFill(claim *corev1.PersistentVolumeClaim, node string) []right {
	rights := []right{
		rightOnClaim("patch", claim),
		{Verb: "get", Resource: volumes.Resource},
		{Verb: "update", Resource: nodes.Resource, Subresource: "proxy", Name: node},
	}
	if ptr.Deref(claim.Spec.StorageClassName, "") != localvolume.Class {
		rights = append(rights, right{Verb: "get", Group: copies.Resource.Group, Resource: copies.Resource.Resource})
	}
	return rights
}

// CheckAllRights fails with Forbidden unless the user can do what the role cluster-admin allows.
func (c Cluster) CheckAllRights(ctx context.Context) error {
	return c.checkRights(ctx, []right{{Verb: "*", Group: "*", Resource: "*"}})
}

// checkRights fails with Forbidden unless the user has all the rights.
func (c Cluster) checkRights(ctx context.Context, rights []right) error {
	for _, r := range rights {
		review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &r}}
		request := client.Request{Method: http.MethodPost, Path: client.Path(accessReviews, "", "", ""), Body: review, Idempotent: true}
		var answer authorizationv1.SelfSubjectAccessReview
		if err := c.API.Do(ctx, request, &answer); err != nil {
			return fmt.Errorf("check your permissions: %w", err)
		}
		if answer.Status.Allowed {
			continue
		}
		resource := r.Resource
		if r.Subresource != "" {
			resource += "/" + r.Subresource
		}
		cause := fmt.Errorf("you cannot %s resource %q, so nothing was changed", r.Verb, resource)
		return apierrors.NewForbidden(schema.GroupResource{Group: r.Group, Resource: r.Resource}, r.Name, cause)
	}
	return nil
}
