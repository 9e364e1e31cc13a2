package image

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// route returns the requests for a manifest of Docker Hub, each with its credentials. It sends nothing.
func route(t *testing.T, text string) (requests []string) {
	t.Helper()
	r, err := parseRegistries([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	ref, _ := parseRef("shop:1")
	endpoints, err := r.endpoints(ref, Auth{})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range endpoints {
		req := httptest.NewRequest(http.MethodGet, e.url.String()+"/"+e.repository+"/manifests/1", nil)
		requests = append(requests, fmt.Sprint(newEndpointTransport(e, ref.Context().RegistryStr(), r, Options{}).rewrite(req).URL, " ", e.auth.Username, ":", e.auth.Password))
	}
	return requests
}

func TestDockerHubAsInK3s(t *testing.T) {
	const manifest = "/v2/library/shop/manifests/1"
	const (
		hub   = "https://index.docker.io" + manifest
		login = "{auth: {username: 007, password: 0123456}}"
	)
	for text, want := range map[string]string{
		"configs: {docker.io: " + login + "}":                                                             hub + " 007:0123456",
		"configs: {index.docker.io: " + login + "}":                                                       hub + " 007:0123456",
		"configs: {'https://index.docker.io/v2': " + login + "}":                                          hub + " 007:0123456",
		"configs: {docker.io: " + login + ", registry-1.docker.io: {tls: {}}}":                            hub + " 007:0123456",
		"configs: {docker.io: {auth: {auth: YTpi}}, registry-1.docker.io: " + login + "}":                 hub + " 007:0123456",
		"configs: {docker.io: {auth: {username: a, password: yes, auth: Yzpk}}}":                          hub + " a:yes",
		"configs: {docker.io: , '*': " + login + "}":                                                      hub + " :",
		"{mirrors: {docker.io: {endpoint: [registry-1.docker.io]}}, configs: {docker.io: " + login + "}}": "https://registry-1.docker.io" + manifest + " 007:0123456",
		"{mirrors: {docker.io: {endpoint: [M.test]}}, configs: {m.test: " + login + "}}":                  "https://M.test" + manifest + "?ns=docker.io 007:0123456 " + hub + " :",
		"mirrors: {index.docker.io: {endpoint: ['localhost:443']}}":                                       "https://localhost:443" + manifest + "?ns=docker.io : " + hub + " :",
	} {
		if got := fmt.Sprint(route(t, text)); got != "["+want+"]" {
			t.Errorf("%s\ngives %s, want %s", text, got, want)
		}
	}
}
