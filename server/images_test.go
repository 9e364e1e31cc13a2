package server_test

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server"
)

const (
	imageObjects = "/apis/images.holt.dev/v1/namespaces/default/"
	webImage     = "/v2/default/web/"
	statusPath   = "/holt/v1/overview"
)

func digestOf(content string) string { return digest.FromString(content).String() }

func descriptorOf(content string) string {
	return fmt.Sprintf(`{"mediaType": "application/octet-stream", "digest": %q, "size": %d}`, digestOf(content), len(content))
}

func manifestOf(layer string) string {
	return `{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": ` + descriptorOf("{}") +
		`, "layers": [` + descriptorOf(layer) + `]}`
}

func indexOf(manifest string) string {
	return `{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [` + descriptorOf(manifest) + `]}`
}

func uploadPath(repository, content string) string {
	return repository + "blobs/uploads/?digest=" + digestOf(content)
}

func (c apiCaller) pushImage(t *testing.T, repository, tag, layer string) {
	t.Helper()
	for _, blob := range []string{"{}", layer} {
		c.must(t, http.MethodPost, uploadPath(repository, blob), blob)
	}
	c.must(t, http.MethodPut, repository+"manifests/"+tag, manifestOf(layer))
}

// blobFiles returns the servers' files of a blob.
func blobFiles(content string, servers ...server.Config) (files []string) {
	for _, c := range servers {
		found, _ := filepath.Glob(filepath.Join(c.DataDir, "images/*", images.FileName(digestOf(content)))) // the pattern is valid
		files = append(files, found...)
	}
	return files
}

func TestRegistry(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	admin := adminOf(t, c)
	admin.must(t, http.MethodPost, "/api/v1/namespaces", `{metadata: {name: other}}`)
	admin.pushImage(t, webImage, "1", "code")
	admin.pushImage(t, "/v2/other/web/", "1", "foreign code")
	for name, check := range map[string]func(*testing.T, server.Config, apiCaller){"bad input": checkBadImages, "objects": checkImageObjects,
		"users": checkImageUsers, "nodes": checkImageNodes, "races": checkRacingPushes, "new namespace": checkNamespaceBeginsEmpty, "trash": checkImagesInTheTrash} {
		t.Run(name, func(t *testing.T) { check(t, c, admin) })
	}
}

func checkBadImages(t *testing.T, c server.Config, admin apiCaller) {
	const tag = webImage + "manifests/bad"
	good := manifestOf("code")
	huge := strings.Repeat("x", int(c.ImageQuota))
	admin.transport = admin.transport.Clone()
	admin.transport.ForceAttemptHTTP2 = true // in HTTP/1 an early refusal races with the reset of the connection
	for _, tc := range []struct {
		code                     int
		text, method, path, body string
	}{
		{400, "does not match its digest", "POST", uploadPath(webImage, "code"), "other code"},
		{400, "not a valid digest", "POST", webImage + "blobs/uploads/?digest=sha256:../x", ""},
		{507, "--image-quota of 8 MiB", "POST", uploadPath(webImage, huge), huge},
		{400, "does not match its digest", "PUT", webImage + "manifests/" + digestOf("code"), good},
		{413, "at most 4 MiB", "PUT", tag, good + strings.Repeat(" ", 4<<20)},
		{400, "more than 1000 layers", "PUT", tag, strings.Replace(good, "[", "["+strings.Repeat("null,", 1<<16), 1)},
		{400, "manifest is invalid", "PUT", tag, good[1:]},
		{400, "schema version 1", "PUT", tag, strings.Replace(good, "2", "1", 1)},
		{400, "MANIFEST_BLOB_UNKNOWN", "PUT", tag, manifestOf("never sent")},
		{400, "MANIFEST_BLOB_UNKNOWN", "PUT", tag, indexOf("code")},
		{400, "with a size of 5 bytes; the stored blob is 4 bytes", "PUT", tag, strings.Replace(good, `"size": 4`, `"size": 5`, 1)},
		{400, "not a valid tag", "PUT", webImage + "manifests/-x", good},
		{400, "NAMESPACE/NAME", "GET", "/v2/web/manifests/1", ""},
		{404, "kubectl create namespace absent", "PUT", "/v2/absent/web/manifests/1", good},
		{404, "push again", "PATCH", webImage + "blobs/uploads/none", ""},
		{404, "holt push", "GET", tag, ""},
		{200, "code", "GET", webImage + "blobs/" + digestOf("code"), ""},
	} {
		admin.getsStatus(t, tc.code, tc.text, tc.method, tc.path, tc.body)
	}
}

func checkImageObjects(t *testing.T, _ server.Config, admin apiCaller) {
	admin.pushImage(t, "/v2/default/team/api/", "V_1", "api")
	tag := imageObjects + "imagetags/team+api:V_1"
	manifest := imageObjects + "imagemanifests/team+api@" + digestOf(manifestOf("api"))
	admin.with("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").getsStatus(t, 200, "holt.local/default/team/api:V_1", "GET", tag, "")
	admin.must(t, "PATCH", tag, `{"metadata": {"labels": {"a": "b"}}}`)
	admin.getsStatus(t, 403, "use holt push", "PATCH", tag, `{"spec": {"digest": "`+digestOf("x")+`"}}`)
	admin.getsStatus(t, 403, "use holt push", "POST", imageObjects+"imagetags",
		`{metadata: {name: "a:b"}, spec: {repository: a, tag: b, digest: "`+digestOf("x")+`"}}`)
	admin.getsStatus(t, 403, "team+api:V_1 still refers to it", "DELETE", manifest, "")
	admin.must(t, "DELETE", tag, "")
	admin.must(t, "DELETE", manifest, "")
}

func checkImageUsers(t *testing.T, c server.Config, admin apiCaller) {
	admin.must(t, "POST", "/api/v1/namespaces/default/serviceaccounts", `{metadata: {name: robot}}`)
	for namespace, role := range map[string]string{"default": "edit", "other": "view"} {
		admin.must(t, "POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/"+namespace+"/rolebindings", `{metadata: {name: robot},
			roleRef: {kind: ClusterRole, name: `+role+`}, subjects: [{kind: ServiceAccount, namespace: default, name: robot}]}`)
	}
	if res := admin.showing().open(t, "GET", "/v2/", ""); res.StatusCode != 401 || !strings.HasPrefix(res.Header.Get("Www-Authenticate"), "Basic") {
		t.Errorf("a client without credentials gets %s with %v", res.Status, res.Header)
	}
	robot := admin.showing().with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("x:"+tokenFor(t, api(t, c)))))
	robot.await(t, webImage+"manifests/1", "layers")
	robot.await(t, "/v2/other/web/tags/list", `["1"]`)
	robot.pushImage(t, webImage, "robot", "code of the robot")
	foreign := digestOf("foreign code")
	for _, request := range []string{"GET manifests/1", "GET blobs/" + foreign, "PUT manifests/1", "DELETE manifests/1", "POST blobs/uploads/"} {
		method, path, _ := strings.Cut(request, " ")
		robot.getsStatus(t, 403, "ask for the edit role", method, "/v2/other/web/"+path, "")
	}
	robot.getsStatus(t, 202, "", "POST", webImage+"blobs/uploads/?from=other/web&mount="+foreign, "")
	robot.getsStatus(t, 404, "BLOB_UNKNOWN", "GET", webImage+"blobs/"+foreign, "")
	robot.getsStatus(t, 400, "MANIFEST_BLOB_UNKNOWN", "PUT", webImage+"manifests/borrowed", manifestOf("foreign code"))
	space := filepath.Base(filepath.Dir(blobFiles("foreign code", c)[0]))
	robot.getsStatus(t, 403, "only administrators", "GET", "/holt/v1/blobs/"+space+"/"+foreign, "")
	upload := admin.open(t, "POST", "/v2/other/web/blobs/uploads/", "").Header.Get("Location")
	robot.getsStatus(t, 404, "BLOB_UPLOAD_UNKNOWN", "PATCH", strings.Replace(upload, "other", "default", 1), "x")
}

func checkImageNodes(t *testing.T, c server.Config, admin apiCaller) {
	id, err := joinAgent(t, c, "n1")
	allSucceed(t, err)
	cert, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	allSucceed(t, err)
	node := admin.showing(cert)
	admin.pushImage(t, webImage, "member", "pulled code")
	admin.must(t, "PUT", webImage+"manifests/index", indexOf(manifestOf("pulled code")))
	node.getsStatus(t, 403, "none of its pods", "GET", webImage+"manifests/index", "")
	admin.must(t, "POST", "/api/v1/nodes", `{metadata: {name: n1}}`)
	admin.await(t, "/api/v1/namespaces/default/serviceaccounts", `"name":"default"`)
	admin.must(t, "POST", "/api/v1/namespaces/default/pods", `{metadata: {name: p}, spec: {nodeName: n1, containers: [
		{name: a, image: "holt.local/default/web:index"}, {name: b, image: "holt.local/other/web:1"}, {name: c, image: holt.local/default/web}]}}`)
	admin.must(t, "POST", "/api/v1/namespaces/other/pods", `{metadata: {name: p, annotations: {kubernetes.io/config.mirror: x}},
		spec: {nodeName: n1, containers: [{name: a, image: "holt.local/other/web:1"}]}}`)
	for path, code := range map[string]int{
		webImage + "manifests/index": 200, webImage + "manifests/" + digestOf(manifestOf("pulled code")): 200,
		webImage + "blobs/" + digestOf("pulled code"): 200, webImage + "manifests/latest": 404,
		webImage + "manifests/1": 403, webImage + "blobs/" + digestOf("code"): 403, webImage + "tags/list": 403,
		"/v2/other/web/manifests/1": 403, "/v2/other/web/blobs/" + digestOf("foreign code"): 403,
	} {
		node.getsStatus(t, code, "", "GET", path, "")
	}
	node.getsStatus(t, 403, "may only pull", "PUT", webImage+"manifests/index", manifestOf("code"))
}

func checkRacingPushes(t *testing.T, _ server.Config, admin apiCaller) {
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() { admin.pushImage(t, "/v2/default/race/", "1", fmt.Sprint("racer ", i%4)) })
	}
	wg.Wait()
	admin.getsStatus(t, 200, `"tags":["1"]`, "GET", "/v2/default/race/tags/list", "")
}

func checkNamespaceBeginsEmpty(t *testing.T, _ server.Config, admin apiCaller) {
	admin.must(t, "POST", "/api/v1/namespaces", `{metadata: {name: rented}}`)
	admin.pushImage(t, "/v2/rented/web/", "1", "code of the first tenant")
	admin.must(t, "DELETE", "/api/v1/namespaces/rented", "")
	eventually(t, func() bool {
		code, _ := admin.try(t, "POST", "/api/v1/namespaces", `{metadata: {name: rented}}`)
		return code == http.StatusCreated
	})
	admin.getsStatus(t, 404, "", "GET", "/v2/rented/web/blobs/"+digestOf("code of the first tenant"), "")
}

func TestImagesNeedAMajority(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	run(t, first)
	admin := adminOf(t, first)
	admin.pushImage(t, webImage, "1", "code")

	full := joining(t, first, "s2")
	full.ImageReserve = 1 << 60
	run(t, full)
	eventually(t, func() bool { return members(t, api(t, first))["s2"].Role == "voter" })
	admin.await(t, statusPath, "is missing 1 of the pushed images, such as holt.local/default/web:1: no room for images: the disk is too full")
	admin.getsStatus(t, 507, "the image must be stored on at least 2 of the 2 servers; server s2: no room", "POST", uploadPath(webImage, "new"), "new")
	admin.getsStatus(t, 507, "--image-reserve", "PUT", webImage+"manifests/2", manifestOf("new"))
	admin.getsStatus(t, 404, "", "GET", webImage+"manifests/2", "")
	adminOf(t, full).with("Range", "bytes=2-").getsStatus(t, 206, "de", "GET", webImage+"blobs/"+digestOf("code"), "")
	admin.getsStatus(t, 409, "some pushed images are stored only on s1", "DELETE", "/holt/v1/members/s1", "")

	third := joining(t, first, "s3")
	stopThird := run(t, third)
	eventually(t, func() bool {
		return members(t, api(t, first))["s3"].Role == "voter" && len(blobFiles("code", third)) == 1
	})
	adminOf(t, third).pushImage(t, webImage, "2", "newer")
	if files := blobFiles("newer", first, full, third); len(files) != 2 {
		t.Errorf("after the push the layer is in %v", files)
	}

	stopThird()
	allSucceed(t, os.WriteFile(blobFiles("code", third)[0], []byte("c0de"), 0o600))
	run(t, third)
	if body, err := api(t, third).Fetch(t.Context(), webImage+"blobs/"+digestOf("code")); err == nil && string(body) != "code" {
		t.Errorf("a damaged file was served: %q", body)
	}
	adminOf(t, third).getsStatus(t, 200, "code", "GET", webImage+"blobs/"+digestOf("code"), "")
}
