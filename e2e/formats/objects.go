package main

import (
	"context"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/internal/client"
)

// objects holds decoded JSON by the path of a list, and by namespace and name.
type objects map[string]map[string]map[string]any

func get(ctx context.Context, api *client.Client, path string, out any) error {
	return api.Do(ctx, client.Request{Method: http.MethodGet, Path: path}, out)
}

// allObjects reads every stored resource of discovery, in each of its versions.
func allObjects(ctx context.Context, api *client.Client) (objects, error) {
	var groups metav1.APIGroupList
	if err := get(ctx, api, "/apis", &groups); err != nil {
		return nil, err
	}
	versions := []string{"/api/v1"}
	for _, group := range groups.Groups {
		for _, version := range group.Versions {
			versions = append(versions, "/apis/"+version.GroupVersion)
		}
	}
	all := objects{}
	for _, version := range versions {
		var resources metav1.APIResourceList
		if err := get(ctx, api, version, &resources); err != nil {
			return nil, err
		}
		for _, r := range resources.APIResources {
			if slices.Contains(r.Verbs, "watch") {
				if err := all.read(ctx, api, version+"/"+r.Name); err != nil {
					return nil, err
				}
			}
		}
	}
	return all, nil
}

func (o objects) read(ctx context.Context, api *client.Client, path string) error {
	var list struct {
		Items []map[string]any `json:"items"`
	}
	err := get(ctx, api, path, &list)
	o[path] = map[string]map[string]any{}
	for _, item := range list.Items {
		u := unstructured.Unstructured{Object: item}
		o[path][u.GetNamespace()+"/"+u.GetName()] = item
	}
	return err
}
