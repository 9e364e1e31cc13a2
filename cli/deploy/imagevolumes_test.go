package deploy

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// runningService returns the Deployment of a Compose service, and its pod.
func runningService(t *testing.T, annotations string) (deployment, pod object) {
	deployment = parse(t, `{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: db, namespace: shop, uid: db, labels: {app.kubernetes.io/name: db}, annotations: {`+annotations+`}},
  spec: {template: {spec: {enableServiceLinks: false, containers: [{name: db, image: store}]}}}}`)
	pod = parse(t, `{apiVersion: v1, kind: Pod, metadata: {name: db-1, namespace: shop, ownerReferences: [{uid: db, controller: true}]},
  spec: {containers: [{name: db, image: store}]}, status: {containerStatuses: [{name: db, imageID: "sha256:1"}]}}`)
	return deployment, pod
}

// clusterWithUnreadableImage fails each lookup of an image.
func clusterWithUnreadableImage(t *testing.T) *client.Client {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no node answers", http.StatusBadGateway)
	}))
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	return api
}

func TestAnUnreadableImageIsNotPassedOverInSilence(t *testing.T) {
	for name, c := range map[string]struct {
		annotations string
		warns, asks bool
	}{
		"a container of v0.3.0":        {"", true, true},
		"a later container":            {`holt.dev/stage: "1"`, true, false},
		"a service that has opted out": {`holt.dev/stage: "1", holt.dev/discards-image-volumes: "true"`, false, false},
	} {
		var out strings.Builder
		d := newDeployed("shop", nil, Options{API: clusterWithUnreadableImage(t), Out: &out})
		deployment, pod := runningService(t, c.annotations)
		p := &plan{leftovers: []*step{{action: prunes, live: deployment}}}
		err := d.confirmDiscard(t.Context(), p, newState([]object{deployment, pod}))
		warned := strings.Contains(out.String(), "its image cannot be read")
		if warned != c.warns || (err != nil) != c.asks {
			t.Errorf("%s: got the error %v and the output %q", name, err, &out)
		}
	}
}
