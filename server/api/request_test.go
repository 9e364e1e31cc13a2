package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/routes"
)

func TestInvalidTimeoutIsRefused(t *testing.T) {
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	c := newCluster(t, func(cfg *api.Config) {
		cfg.Discovery = ok
		cfg.OpenAPI = ok
		mount(cfg, routes.Route{Path: "/extra/"}, ok)
	})
	for _, path := range []string{"/version", "/livez", "/apis", "/openapi/v3", "/extra/x", configMaps,
		"/apis/apiextensions.k8s.io/v1/customresourcedefinitions"} {
		if a := c.do("GET", path+"?timeout=soon", ""); a.code != 400 || !strings.Contains(string(a.body), "invalid timeout specified in the request URL") {
			t.Errorf("%s: %d %.80s", path, a.code, a.body)
		}
		for _, valid := range []string{"", "0s", "3m"} {
			c.must("GET", path+"?timeout="+valid, "", 200)
		}
	}
	if code := c.code("GET", configMaps+"?watch=true&timeout=soon"); code != 200 {
		t.Errorf("a watch has no timeout parameter, but got %d", code)
	}
}
