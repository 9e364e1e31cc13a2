package api_test

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/server/api"
)

const (
	appsInDefault = "/apis/apps/v1/namespaces/default"
	oldConfig     = configMaps + "/old"
	keptCopy      = configMaps + "/holt-kept-old"
	// immutableConfig is a format for the value of its only key.
	immutableConfig = `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"old"},"immutable":true,"data":{"k":%q}}`
)

func specNaming(config string) string {
	return `"spec":{"selector":{"matchLabels":{"app":"web"}},"template":{"metadata":{"labels":{"app":"web"}},"spec":{
		"imagePullSecrets":[{"name":"` + config + `"}],
		"containers":[{"name":"c","image":"i","envFrom":[{"configMapRef":{"name":"` + config + `"}}]}]}}}`
}

// newRelease returns a cluster in which a guarded Deployment has just stopped naming the ConfigMap and the Secret old. No
// controller has run since.
func newRelease(t *testing.T) *cluster {
	c := newCluster(t, func(cfg *api.Config) { cfg.Auth = inNodesGroup{} })
	c.must("POST", "/api/v1/namespaces", `{"metadata":{"name":"kube-system"}}`, 201)
	c.must("POST", "/api/v1/namespaces/kube-system/configmaps", `{"metadata":{"name":"holt-features"},"data":{"verdicts":"true"}}`, 201)
	c.must("POST", configMaps, fmt.Sprintf(immutableConfig, "first"), 201)
	var d appsv1.Deployment
	c.must("POST", appsInDefault+"/deployments", `{"metadata":{"name":"web","annotations":{"holt.dev/guard":"auto"}},`+specNaming("new")+`}`, 201).decode(t, &d)
	owner := fmt.Sprintf(`{"apiVersion":"apps/v1","kind":"Deployment","name":"web","controller":true,"uid":%q}`, d.UID)
	c.must("POST", appsInDefault+"/replicasets", `{"metadata":{"name":"web-1","ownerReferences":[`+owner+`]},`+specNaming("old")+`}`, 201)
	return c
}

func (c *cluster) getAsNode(path string, code int) answer {
	c.t.Helper()
	return c.must("GET", path, "", code, "Test-User", "system:node:a")
}

func TestOnlyNodesStillGetWhatAKeptVersionNeeds(t *testing.T) {
	for _, path := range []string{oldConfig, configMaps} {
		c := newRelease(t)
		warning := c.must("DELETE", path, "", 200).header.Get("Warning")
		if !strings.Contains(warning, "deployment/web") || !strings.Contains(warning, "kubectl delete configmap/holt-kept-old -n default") {
			t.Errorf("the warning is %q", warning)
		}
		c.must("GET", oldConfig, "", 404)
		if got := c.configMap(c.getAsNode(oldConfig, 200)); got.Name != "old" || got.Data["k"] != "first" {
			t.Errorf("the node got %+v", got)
		}
		c.must("DELETE", keptCopy, "", 200)
		c.getAsNode(oldConfig, 404)
	}
}

func TestACreateReplacesAKeptObject(t *testing.T) {
	body := fmt.Sprintf(immutableConfig, "second")
	for _, create := range []func(*cluster){
		func(c *cluster) { c.must("POST", configMaps, body, 201) },
		func(c *cluster) { c.patch("apply-patch+yaml", oldConfig+"?fieldManager=flux", body, 201) },
	} {
		c := newRelease(t)
		c.must("DELETE", oldConfig, "", 200)
		create(c)
		if got := c.configMap(c.getAsNode(oldConfig, 200)); got.Data["k"] != "second" {
			t.Errorf("the node got %+v", got)
		}
	}
}

func TestADeleteThatRemovesNothingMakesNoCopy(t *testing.T) {
	c := newRelease(t)
	if c.must("DELETE", oldConfig+"?dryRun=All", "", 200).header.Get("Warning") == "" {
		t.Error("the dry run has no warning")
	}
	c.must("DELETE", oldConfig, `{"kind":"DeleteOptions","apiVersion":"v1","preconditions":{"uid":"another"}}`, 409)
	c.must("GET", oldConfig, "", 200)
	c.must("GET", keptCopy, "", 404)
}

func TestOtherDeletionsMakeNoCopy(t *testing.T) {
	const web = appsInDefault + "/deployments/web"
	for name, change := range map[string][2]string{
		"the template still names it": {web, "{" + specNaming("old") + "}"},
		"there is no guard":           {web, `{"metadata":{"annotations":null}}`},
		"the old version has gone":    {appsInDefault + "/replicasets/web-1", `{"spec":{"replicas":0}}`},
		"that version was rejected":   {appsInDefault + "/replicasets/web-1", `{"metadata":{"annotations":{"holt.dev/guard-state":"Rejected"}}}`},
		"a server lacks the feature":  {"/api/v1/namespaces/kube-system/configmaps/holt-features", `{"data":null}`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRelease(t)
			c.patch("merge-patch+json", change[0], change[1], 200)
			if warning := c.must("DELETE", oldConfig, "", 200).header.Get("Warning"); warning != "" {
				t.Errorf("the warning is %q", warning)
			}
			c.must("GET", keptCopy, "", 404)
		})
	}
}

func TestAPullSecretIsKeptButATokenIsNot(t *testing.T) {
	const secrets = "/api/v1/namespaces/default/secrets"
	c := newRelease(t)
	c.must("POST", secrets, `{"metadata":{"name":"old","annotations":{"kubernetes.io/service-account.name":"a"}},"type":"kubernetes.io/service-account-token"}`, 201)
	c.must("DELETE", secrets+"/old", "", 200)
	c.getAsNode(secrets+"/old", 404)

	c.must("POST", secrets, `{"metadata":{"name":"old"},"type":"kubernetes.io/dockerconfigjson","stringData":{".dockerconfigjson":"{}"}}`, 201)
	c.must("DELETE", secrets+"/old", "", 200)
	var got corev1.Secret
	c.getAsNode(secrets+"/old", 200).decode(t, &got)
	if got.Type != corev1.SecretTypeDockerConfigJson || string(got.Data[corev1.DockerConfigJsonKey]) != "{}" {
		t.Errorf("the node got %+v", got)
	}
}

func TestOnlyOldPodsGetTheLastGoodValues(t *testing.T) {
	c := newCluster(t, func(cfg *api.Config) { cfg.Auth = inNodesGroup{} })
	create := func(name, annotation, value string) *corev1.ConfigMap {
		body := fmt.Sprintf(`{"metadata":{"name":%q,"annotations":{%s}},"data":{"k":%q}}`, name, annotation, value)
		return c.configMap(c.must("POST", configMaps, body, 201))
	}
	copyOfOld := fmt.Sprintf(`%q:"old"`, podconfig.CopyOfAnnotation)
	uid := create("copy", copyOfOld, "good").UID
	note := fmt.Sprintf("%q:%q", podconfig.EarlierAnnotation, podconfig.Encode([]podconfig.Earlier{
		{Versions: []string{"1"}, Copy: "copy", CopyUID: uid, Keys: []string{"k"}},
		{Versions: []string{"0"}, Copy: "copy", CopyUID: uid, Keys: []string{"another"}},
	}))
	create("old", note, "new")
	create("other", note, "new")
	const query = "?" + podconfig.VersionParameter + "="
	expect := func(got answer, want, reader string) {
		if value := c.configMap(got).Data["k"]; value != want {
			t.Errorf("%s got the value %s, want %s", reader, value, want)
		}
	}
	expect(c.getAsNode(oldConfig+query+"1", 200), "good", "an old pod")
	expect(c.getAsNode(oldConfig+query+"2", 200), "new", "a new pod")
	expect(c.getAsNode(oldConfig+query+"0", 200), "new", "an old pod for which no deploy has changed the key")
	expect(c.getAsNode(oldConfig, 200), "new", "a Job")
	expect(c.must("GET", oldConfig+query+"1", "", 200), "new", "a user")
	expect(c.getAsNode(configMaps+"/other"+query+"1", 200), "new", "a pod of an object that names the copy of another")

	c.must("DELETE", configMaps+"/copy", "", 200)
	create("copy", copyOfOld, "forged")
	expect(c.getAsNode(oldConfig+query+"1", 200), "new", "an old pod whose copy was replaced")
}
