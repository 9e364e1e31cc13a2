package api_test

import (
	"strings"
	"testing"
)

// Charts render an empty name when no pull secret is configured.
func TestEmptyPullSecretIsAWarning(t *testing.T) {
	const (
		spec     = `"spec":{"imagePullSecrets":[{"name":""}],"containers":[{"name":"c","image":"i"}]`
		template = `"template":{"metadata":{"labels":{"a":"b"}},` + spec + `}}`
		workload = `"spec":{"selector":{"matchLabels":{"a":"b"}},` + template + `}`
		job      = `"spec":{"template":{` + spec + `,"restartPolicy":"Never"}}}`
	)
	c := newCluster(t)
	for _, tc := range []struct{ group, resource, body, field string }{
		{"/api", "pods", spec + "}", "spec"},
		{"/api", "podtemplates", template, "template.spec"},
		{"/api", "replicationcontrollers", `"spec":{` + template + `}`, "spec.template.spec"},
		{"/apis/apps", "deployments", workload, "spec.template.spec"},
		{"/apis/apps", "replicasets", workload, "spec.template.spec"},
		{"/apis/apps", "statefulsets", workload, "spec.template.spec"},
		{"/apis/apps", "daemonsets", workload, "spec.template.spec"},
		{"/apis/batch", "jobs", job, "spec.template.spec"},
		{"/apis/batch", "cronjobs", `"spec":{"schedule":"@daily","jobTemplate":{` + job + `}}`, "spec.jobTemplate.spec.template.spec"},
	} {
		path := tc.group + "/v1/namespaces/default/" + tc.resource
		got := c.must("POST", path, `{"metadata":{"name":"x"},`+tc.body+`}`, 201).header.Get("Warning")
		if !strings.Contains(got, `"`+tc.field+".imagePullSecrets[0].name: invalid empty name") {
			t.Errorf("%s: warning %q", tc.resource, got)
		}
		if got := c.patch("merge-patch+json", path+"/x", `{"metadata":{"labels":{"new":"1"}}}`, 200).header.Get("Warning"); got != "" {
			t.Errorf("%s: a new label warns %q", tc.resource, got)
		}
	}
	got := c.patch("merge-patch+json", "/apis/apps/v1/namespaces/default/deployments/x",
		`{"spec":{"template":{"spec":{"imagePullSecrets":[{"name":"a"},{"name":"a"}]}}}}`, 200).header.Get("Warning")
	if !strings.Contains(got, "imagePullSecrets[1].name: duplicate name") {
		t.Errorf("warning %q", got)
	}
}

func TestUpdateWithoutAGenerationWarnsOnce(t *testing.T) {
	const path = "/api/v1/namespaces/default/services"
	c := newCluster(t)
	c.must("POST", path, `{"metadata":{"name":"x"},"spec":{"ports":[{"port":80}]}}`, 201)
	for i, patch := range []string{`{"spec":{"externalIPs":["198.51.100.7"]}}`, `{"metadata":{"labels":{"new":"1"}}}`} {
		if got := c.patch("merge-patch+json", path+"/x", patch, 200).header.Get("Warning"); strings.Contains(got, "--allowed-external-ips") != (i == 0) {
			t.Errorf("%s: warning %q", patch, got)
		}
	}
}
