package e2e

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// anyRole is an add-on with the role cluster-admin. The tests of package server try all other verbs, formats and hooks.
func (c *threatCluster) anyRole(t *testing.T) {
	kubectl(t, c.Cluster, "create", "serviceaccount", "-n", "kube-system", "add-on")
	kubectl(t, c.Cluster, "create", "clusterrolebinding", "add-on", "--clusterrole=cluster-admin", "--serviceaccount=kube-system:add-on")
	addOn := c.withToken(t, "the add-on", kubectl(t, c.Cluster, "create", "token", "-n", "kube-system", "add-on"))
	admin := c.admin(t)
	secrets := c.api + "/api/v1/namespaces/kube-system/secrets"
	addOn.await(t, "GET "+c.api+"/api/v1/namespaces/tenant/secrets/unused", http.StatusOK, "")

	var cluster corev1.Secret
	testkit.Must(t, c.API.Get(t.Context(), corev1.SchemeGroupVersion.WithResource("secrets"), "kube-system", "holt-cluster", &cluster))
	key := base64.StdEncoding.EncodeToString(cluster.Data["ca.key"])
	for _, request := range []string{"GET " + secrets, "GET " + c.api + "/api/v1/secrets?watch=1&timeoutSeconds=2"} {
		if strings.Contains(addOn.may(t, request), key) || !strings.Contains(admin.may(t, request), key) {
			t.Errorf("%s must have the CA's key only for the administrator", request)
		}
	}
	for _, name := range []string{"holt-cluster", "holt-front-proxy", "holt-service-account-keys"} {
		addOn.mayNot(t, admin, "GET "+secrets+"/"+name, "DELETE "+secrets+"/"+name+"?dryRun=All",
			"PATCH "+secrets+"/"+name+`?dryRun=All {"metadata": {"labels": {"changed": "yes"}}}`)
	}
	addOn.mayNot(t, admin, "POST "+secrets+"?dryRun=All {metadata: {name: holt-token-00000000}}", "GET "+c.api+"/holt/v1/keys/ring",
		"GET "+c.api+"/holt/v1/rotation")

	addOn.may(t, "POST "+c.api+"/api/v1/namespaces/kube-system/pods {metadata: {name: mounter}, spec: {nodeName: agent-1, "+
		"containers: [{name: c, image: 'holt.local/whoami:1'}], volumes: [{name: key, secret: {secretName: holt-cluster}}]}}")
	testkit.Must(t, harness.Await(within(t, bound), "the node is refused the volume", func(ctx context.Context) error {
		_, events, err := admin.try(ctx, "GET "+c.api+"/api/v1/namespaces/kube-system/events?fieldSelector=involvedObject.name=mounter")
		if err == nil && !strings.Contains(events, "no role grants access to the cluster's own keys") {
			err = errors.New(events)
		}
		return err
	}))
}
