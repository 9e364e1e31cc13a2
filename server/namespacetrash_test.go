package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
)

// checkImagesInTheTrash copies a deleted namespace's images into another namespace, and then erases them.
func checkImagesInTheTrash(t *testing.T, c server.Config, admin apiCaller) {
	const layer = "code of the shop"
	eventually(t, func() bool {
		_, features := admin.try(t, "GET", "/api/v1/namespaces/kube-system/configmaps/holt-features", "")
		return strings.Contains(features, "recovery-points")
	})
	admin.must(t, "POST", "/api/v1/namespaces", `{metadata: {name: shop}}`)
	admin.must(t, "POST", "/api/v1/namespaces", `{metadata: {name: copy}}`)
	admin.pushImage(t, "/v2/shop/web/", digestOf(manifestOf(layer)), layer)
	admin.must(t, "PUT", "/v2/shop/web/manifests/1", indexOf(manifestOf(layer)))
	admin.pushImage(t, "/v2/copy/web/", "1", "newer code")
	admin.must(t, "DELETE", "/api/v1/namespaces/shop", "")
	var trash []holtapi.TrashedNamespace
	eventually(t, func() bool {
		_, body := admin.try(t, "GET", holtapi.PathNamespaceTrash, "")
		testkit.Must(t, json.Unmarshal([]byte(body), &trash))
		return len(trash) > 0 && trash[0].Name == "shop"
	})
	uid := "?uid=" + string(trash[0].UID)
	admin.getsStatus(t, http.StatusOK, "ImageTag", "GET", holtapi.PathTrashedObjects+uid, "")
	_, objects := admin.try(t, "GET", "/holt/v1/console/objects", "")
	if strings.Contains(objects, "trashed") {
		t.Errorf("the console shows the trash: %s", objects)
	}

	for range 2 {
		admin.must(t, "POST", holtapi.PathRestoreImages+uid+"&into=copy", "")
	}
	admin.must(t, "POST", holtapi.PathEraseTrashed+uid, "")
	admin.getsStatus(t, http.StatusNotFound, "not in the trash", "GET", holtapi.PathTrashedObjects+uid, "")
	admin.getsStatus(t, http.StatusNotFound, "not in the trash", "POST", holtapi.PathRestoreImages+uid+"&into=copy", "")
	eventually(t, func() bool { return len(blobFiles(layer, c)) == 1 })
	admin.getsStatus(t, http.StatusOK, digestOf(manifestOf(layer)), "GET", "/v2/copy/web/manifests/1", "")
	admin.getsStatus(t, http.StatusOK, layer, "GET", "/v2/copy/web/blobs/"+digestOf(layer), "")
}
