package plan

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/yamlfile"
	"github.com/holt-project/holt/server/kinds"
)

// Edit is one object's YAML before and after a user has edited it. As in kubectl edit, only the difference is written.
// So the edit keeps what others have changed meanwhile.
type Edit struct {
	Before string `json:"before"`
	After  string `json:"after"`
}

// Patch is the request that applies an Edit.
type Patch struct {
	Type types.PatchType `json:"type"`
	Body string          `json:"body"`
}

func (a *applier) edit(ctx context.Context, e Edit) Object {
	original, modified, err := e.decode()
	if err != nil {
		return Object{Action: Refused, Reason: err.Error()}
	}
	return a.apply(ctx, original, func(ctx context.Context, k *kinds.Kind, _ *unstructured.Unstructured, o *Object) (before, after []byte, err error) {
		at := url.URL{Path: client.Path(k.GVR(), o.Namespace, "", "") + "/" + o.Name}
		if before, err = a.send(ctx, http.MethodGet, at, "", nil, o); err != nil {
			return nil, nil, err
		}
		contentType, body, err := patchOf(k, original, modified, original)
		if err != nil {
			return nil, nil, err
		}
		at.RawQuery = writeOptions(k, "holt-console", o).Encode()
		after, err = a.send(ctx, http.MethodPatch, at, string(contentType), body, o)
		if err == nil {
			o.Patch = &Patch{contentType, string(body)}
		}
		return before, after, err
	})
}

// decode returns both versions as JSON.
func (e Edit) decode() (original, modified []byte, err error) {
	if max(len(e.Before), len(e.After)) > maxManifest {
		return nil, nil, errors.New("an edited object may have at most 3 MiB")
	}
	if err := yamlfile.Unmarshal([]byte(e.After), new(any)); err != nil { // finds repeated keys and further documents
		return nil, nil, err
	}
	original, errBefore := yaml.YAMLToJSON([]byte(e.Before))
	modified, errAfter := yaml.YAMLToJSON([]byte(e.After))
	if err := errors.Join(errBefore, errAfter); err != nil {
		return nil, nil, yamlfile.Explain(err)
	}
	if identity(original) != identity(modified) {
		return nil, nil, errors.New("an edit must keep apiVersion, kind, metadata.name and metadata.namespace: create another object instead")
	}
	return original, modified, nil
}

func identity(object []byte) (id struct {
	metav1.TypeMeta
	Metadata struct{ Namespace, Name string }
}) {
	_ = json.Unmarshal(object, &id) // a text that is no object has no identity
	return id
}
