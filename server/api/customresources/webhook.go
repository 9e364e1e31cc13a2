package customresources

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/google/uuid"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/kinds/crdspec"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

const (
	// webhookTimeout is Kubernetes' limit for one call. The request's own deadline may be shorter.
	webhookTimeout = 30 * time.Second
	// A response may be responseGrowth times as large as the request, plus responseSlack bytes.
	responseGrowth = 4
	responseSlack  = 3 << 20
)

// webhook is a CRD's conversion webhook.
type webhook struct {
	clients Clients
	target  serviceclient.Target
	// review is the type of the messages. Its two versions have the same fields.
	review metav1.TypeMeta
}

func newWebhook(c *apiextensionsv1.CustomResourceConversion, clients Clients) *webhook {
	if c == nil || c.Webhook == nil || c.Webhook.ClientConfig == nil {
		return nil
	}
	config := c.Webhook.ClientConfig
	w := &webhook{clients: clients, target: serviceclient.Target{URL: ptr.Deref(config.URL, ""), CABundle: config.CABundle}}
	w.review.Kind = "ConversionReview"
	w.review.APIVersion = apiextensionsv1.GroupName + "/" + crdspec.ReviewVersion(c.Webhook.ConversionReviewVersions)
	if s := config.Service; s != nil {
		w.target.Service = &serviceclient.Service{Namespace: s.Namespace, Name: s.Name, Port: ptr.Deref(s.Port, 0), Path: ptr.Deref(s.Path, "")}
	}
	return w
}

// convert changes the objects to another version. After an error, some of them may already have been changed.
func (w *webhook) convert(ctx context.Context, objects []*kinds.CustomObject, apiVersion string) error {
	request := &apiextensionsv1.ConversionRequest{UID: types.UID(uuid.NewString()), DesiredAPIVersion: apiVersion}
	for _, o := range objects {
		request.Objects = append(request.Objects, runtime.RawExtension{Object: o})
	}
	review, err := w.call(ctx, request)
	if err != nil {
		return err
	}
	strict := w.review.APIVersion == apiextensionsv1.SchemeGroupVersion.String() // v1beta1 need not repeat type and UID
	res := review.Response
	switch {
	case strict && review.TypeMeta != w.review:
		return fmt.Errorf("expected webhook response of %s, got %s", w.review.GroupVersionKind(), review.GroupVersionKind())
	case res == nil:
		return errors.New("no response provided")
	case strict && res.UID != request.UID:
		return fmt.Errorf("expected response.uid=%q, got %q", request.UID, res.UID)
	case res.Result.Status != metav1.StatusSuccess:
		return errors.New(cmp.Or(res.Result.Message, fmt.Sprintf("response.result.status was '%s', not 'Success'", res.Result.Status)))
	case len(res.ConvertedObjects) != len(objects):
		return fmt.Errorf("returned %d objects, expected %d", len(res.ConvertedObjects), len(objects))
	}
	for i, o := range objects {
		if err := takeConverted(o, review.Response.ConvertedObjects[i].Raw, apiVersion); err != nil {
			return fmt.Errorf("returned invalid converted object at index %d: %w", i, err)
		}
	}
	return nil
}

func (w *webhook) call(ctx context.Context, request *apiextensionsv1.ConversionRequest) (*apiextensionsv1.ConversionReview, error) {
	body, err := json.Marshal(apiextensionsv1.ConversionReview{TypeMeta: w.review, Request: request})
	if err != nil {
		return nil, err
	}
	client, address, err := w.clients.Client(w.target)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json")
	serviceclient.Idempotent(req)
	res, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	limit := responseGrowth*len(body) + responseSlack
	data, err := io.ReadAll(io.LimitReader(res.Body, int64(limit)+1))
	switch {
	case err != nil:
		return nil, err
	case res.StatusCode/100 != 2:
		return nil, fmt.Errorf("the webhook returned %s: %.200q", res.Status, data)
	case len(data) > limit:
		return nil, fmt.Errorf("the response is larger than %d bytes", limit)
	}
	review := &apiextensionsv1.ConversionReview{}
	if err := json.Unmarshal(data, review); err != nil {
		return nil, fmt.Errorf("the response is not a ConversionReview: %w", err)
	}
	return review, nil
}

// takeConverted replaces o with the webhook's object. The only metadata that a webhook may change is labels and annotations.
func takeConverted(o *kinds.CustomObject, data []byte, apiVersion string) error {
	var got kinds.CustomObject
	if err := got.UnmarshalJSON(data); err != nil {
		return err
	}
	switch {
	case got.APIVersion != apiVersion || got.Kind != o.Kind:
		return fmt.Errorf("expected %s %s, received %s %s", apiVersion, o.Kind, got.APIVersion, got.Kind)
	case got.Name != o.Name || got.Namespace != o.Namespace || got.UID != o.UID:
		return errors.New("must have the same name, namespace and UID")
	case deeperThan(got.Content(), maxDepth):
		return fmt.Errorf("the object is nested more than %d levels deep", maxDepth)
	}
	errs := append(metav1validation.ValidateLabels(got.Labels, field.NewPath("metadata", "labels")),
		apivalidation.ValidateAnnotations(got.Annotations, field.NewPath("metadata", "annotations"))...)
	if len(errs) > 0 {
		return errs[0]
	}
	o.Labels = got.Labels
	o.Annotations = got.Annotations
	got.ObjectMeta = o.ObjectMeta
	*o = got
	return nil
}
