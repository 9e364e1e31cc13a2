package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/client"
)

func TestAutoscalerScalesACustomResource(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	const pools = "/apis/example.com/v1/namespaces/default/pools"
	create := func(path, manifest string) {
		eventually(t, func() bool { // the definition takes a moment to be established
			err := cl.Do(t.Context(), client.Request{Method: http.MethodPost, Path: path, ContentType: "application/yaml", Body: []byte(manifest)}, nil)
			return err == nil
		})
	}
	create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `
metadata: {name: pools.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Pool, plural: pools}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}`)
	create(pools, `
apiVersion: example.com/v1
kind: Pool
metadata: {name: a}
spec: {size: 1}`)
	create("/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers", `
metadata: {name: a}
spec: {minReplicas: 3, maxReplicas: 5, scaleTargetRef: {apiVersion: example.com/v1, kind: Pool, name: a}}`)
	eventually(t, func() bool {
		body, _ := cl.Fetch(t.Context(), pools+"/a")
		return strings.Contains(string(body), `"size":3`)
	})
}
