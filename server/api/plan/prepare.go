package plan

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/csaupgrade"

	"github.com/holt-project/holt/internal/holtapi"
)

// prepare carries out the request's Replace and Adopt for one stored object. It returns nil if no object is left.
func (a *applier) prepare(ctx context.Context, location url.URL, options url.Values, stored []byte, manager string) ([]byte, error) {
	if stored == nil {
		return nil, nil
	}
	var head metav1.PartialObjectMetadata
	if err := json.Unmarshal(stored, &head); err != nil {
		return nil, err
	}
	location.RawQuery = options.Encode()
	if slices.Contains(a.request.Replace, head.UID) {
		location.RawQuery += "&propagationPolicy=Background" // a fork has no garbage collector that would remove a finalizer
		_, err := a.send(ctx, http.MethodDelete, location, "", nil, &holtapi.PlannedObject{})
		return nil, err
	}
	patch, err := csaupgrade.UpgradeManagedFieldsPatch(&head, sets.New(a.request.Adopt...), manager)
	if err != nil {
		return nil, err
	}
	if patch == nil { // nothing needs to be adopted
		return stored, nil
	}
	return a.send(ctx, http.MethodPatch, location, string(types.JSONPatchType), patch, &holtapi.PlannedObject{})
}
