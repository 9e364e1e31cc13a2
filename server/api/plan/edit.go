package plan

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/yamlfile"
	"github.com/holt-project/holt/server/kinds"
)

// edit plans one edit. Like apply, it reports any failure in the result.
func (a *applier) edit(ctx context.Context, e holtapi.PlanEdit) holtapi.PlannedObject {
	original, modified, err := decodeEdit(e)
	if err != nil {
		return holtapi.PlannedObject{Action: holtapi.ActionRefused, Reason: err.Error()}
	}
	return a.apply(ctx, original, func(ctx context.Context, k *kinds.Kind, _ *unstructured.Unstructured, o *holtapi.PlannedObject) (before, after []byte, err error) {
		location := url.URL{Path: client.Path(k.GVR(), o.Namespace, "", "") + "/" + o.Name}
		if before, err = a.send(ctx, http.MethodGet, location, "", nil, o); err != nil {
			return nil, nil, err
		}
		contentType, body, err := patchOf(k, original, modified, original)
		if err != nil {
			return nil, nil, err
		}
		location.RawQuery = writeOptions(k, "holt-console", o).Encode()
		after, err = a.send(ctx, http.MethodPatch, location, string(contentType), body, o)
		if err == nil {
			o.Patch = &holtapi.PlanPatch{Type: contentType, Body: string(body)}
		}
		return before, after, err
	})
}

// decodeEdit returns both versions as JSON.
func decodeEdit(e holtapi.PlanEdit) (original, modified []byte, err error) {
	if max(len(e.Before), len(e.After)) > maxManifest {
		return nil, nil, errors.New("an edited object must not exceed 3 MiB")
	}
	if err := yamlfile.Unmarshal([]byte(e.After), new(any)); err != nil { // finds repeated keys and further documents
		return nil, nil, err
	}
	original, errBefore := yaml.YAMLToJSON([]byte(e.Before))
	modified, errAfter := yaml.YAMLToJSON([]byte(e.After))
	if err := errors.Join(errBefore, errAfter); err != nil {
		return nil, nil, yamlfile.Explain(err)
	}
	// identity ignores decoding errors, and leaves the fields that it cannot read empty.
	if identity(original) != identity(modified) {
		return nil, nil, errors.New("an edit must keep apiVersion, kind, metadata.name and metadata.namespace; create a new object instead")
	}
	return original, modified, nil
}

// identity returns the fields that an edit must not change.
func identity(object []byte) (id struct {
	metav1.TypeMeta
	Metadata struct{ Namespace, Name string }
}) {
	_ = json.Unmarshal(object, &id) // anything but an object has an empty identity
	return id
}
