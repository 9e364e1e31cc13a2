package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
)

// event is what is read of a watch event of a pod or a claim.
type event struct {
	Type   string
	Object struct {
		Metadata struct{ Name, ResourceVersion string }
		Spec     struct{ Containers []struct{ Image string } }
		Status   status
		Message  string // of an error
	}
}

type status struct {
	Phase             string
	ContainerStatuses []struct{ Ready bool }
}

// UnmarshalJSON skips the status of an error, which is a word.
func (s *status) UnmarshalJSON(text []byte) error {
	if text[0] != '{' {
		return nil
	}
	type plain status
	return json.Unmarshal(text, (*plain)(s))
}

func ready(e event) bool {
	containers := e.Object.Status.ContainerStatuses
	return len(containers) > 0 && containers[0].Ready
}

func running(e event) bool { return e.Object.Status.Phase == string(corev1.PodRunning) }
func bound(e event) bool   { return e.Object.Status.Phase == string(corev1.ClaimBound) }
func deleted(e event) bool { return e.Type == "DELETED" }

// watch follows objects of the benchmark's namespace.
type watch struct {
	api      *client.Client
	resource schema.GroupVersionResource
	query    url.Values
	body     io.Closer
	events   *json.Decoder
}

// openWatch returns when the server watches. The caller closes the watch.
func openWatch(ctx context.Context, api *client.Client, resource schema.GroupVersionResource, query url.Values) (*watch, error) {
	query.Set("watch", "1")
	w := &watch{api: api, resource: resource, query: query}
	return w, w.connect(ctx)
}

func (w *watch) connect(ctx context.Context) error {
	body, err := w.api.Stream(ctx, client.Request{Method: http.MethodGet, Path: client.Path(w.resource, namespace, "", ""), Query: w.query.Encode()})
	if err == nil {
		w.body = body
		w.events = json.NewDecoder(body)
	}
	return err
}

func (w *watch) close() { _ = w.body.Close() }

// await reads until an event is the one. It resumes a watch that the server has ended, as kube-apiserver does on a busy machine.
func (w *watch) await(ctx context.Context, is func(event) bool) error {
	for {
		var e event
		switch err := w.events.Decode(&e); {
		case errors.Is(err, io.EOF):
			w.close()
			if err := w.connect(ctx); err != nil {
				return err
			}
		case err != nil:
			return err
		case e.Type == "ERROR":
			return fmt.Errorf("the watch failed: %s", e.Object.Message)
		default:
			w.query.Set("resourceVersion", e.Object.Metadata.ResourceVersion)
			if is(e) {
				return nil
			}
		}
	}
}
