package deploy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// composeDeployment returns the running Deployment of a Compose service. podFields are added to its pod spec.
func composeDeployment(t *testing.T, annotations, podFields string) object {
	const manifest = `{apiVersion: apps/v1, kind: Deployment, status: {replicas: 1},
  metadata: {name: db, namespace: shop, labels: {app.kubernetes.io/name: db}, annotations: {%s}},
  spec: {template: {spec: {enableServiceLinks: false, containers: [{name: db, image: store}], %s}}}}`
	u := &unstructured.Unstructured{}
	testkit.Must(t, yaml.Unmarshal(fmt.Appendf(nil, manifest, annotations, podFields), u))
	return u
}

// clusterWithUnreadableImage has one pod of composeDeployment, and fails each lookup of an image.
func clusterWithUnreadableImage(t *testing.T) *client.Client {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case holtapi.PathImageSettings:
			http.Error(w, "no node answers", http.StatusBadGateway)
		case "/api/v1":
			fmt.Fprint(w, `{"resources": [{"name": "pods", "kind": "Pod", "namespaced": true}]}`)
		default:
			fmt.Fprint(w, `{"apiVersion": "v1", "kind": "PodList", "items": [{"metadata": {"name": "db-1", "labels": {"app.kubernetes.io/name": "db"}},
				"spec": {"containers": [{"name": "db", "image": "store"}]}, "status": {"containerStatuses": [{"name": "db", "imageID": "sha256:1"}]}}]}`)
		}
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
		r := newRun(&Project{name: "shop", namespace: "shop"}, Options{API: clusterWithUnreadableImage(t), Out: &out})
		err := r.confirmDiscard(t.Context(), []replacement{{live: composeDeployment(t, c.annotations, "")}})
		warned := strings.Contains(out.String(), "its image cannot be read")
		if warned != c.warns || (err != nil) != c.asks {
			t.Errorf("%s: got the error %v and the output %q", name, err, &out)
		}
	}
}

func TestLeavingTheDirectoryOfANodeGetsAWarning(t *testing.T) {
	mounting := func(node, dir string) object {
		const fields = `volumes: [{name: a, hostPath: {path: %s}}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
  {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}}}`
		return composeDeployment(t, "", fmt.Sprintf(fields, dir, node))
	}
	live := mounting("agent-1", "/mnt/media")
	for want, next := range map[string]object{
		"": mounting("agent-1", "/mnt/media"),
		"will move to agent-2, but its data in /mnt/media stays on agent-1": mounting("agent-2", "/mnt/media"),
		"will no longer mount /mnt/media":                                   mounting("agent-1", "/mnt/films"),
	} {
		var out strings.Builder
		r := &run{Options: Options{Out: &out}, stages: [][]object{{next}}, live: map[key]object{keyOf(live): live}}
		r.warnOfLeftHostPaths()
		if !strings.Contains(out.String(), want) || (want == "") != (out.Len() == 0) {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}
