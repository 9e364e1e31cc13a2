package server_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"

	"github.com/holt-project/holt/internal/contract/volumes/attachment"
)

const (
	storageAPI  = "/apis/storage.k8s.io/v1/"
	resourceAPI = "/apis/resource.k8s.io/v1/"
	defaultAPI  = "/api/v1/namespaces/default/"
)

// await returns the answer to a GET, once it contains the text.
func (c apiCaller) await(t *testing.T, path, text string) (answer string) {
	t.Helper()
	eventually(t, func() bool {
		_, answer = c.try(t, "GET", path, "")
		return strings.Contains(answer, text)
	})
	return answer
}

// TestANodeWithDrivers does what an agent and its drivers do, with a node's certificate.
func TestANodeWithDrivers(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	id, err := joinAgent(t, c, "n1")
	allSucceed(t, err)
	cert, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	allSucceed(t, err)
	admin := adminOf(t, c)
	node := admin.showing(cert)
	uid := decoded[corev1.Node](t, node.must(t, "POST", "/api/v1/nodes", `{metadata: {name: n1}}`)).UID
	owned := `ownerReferences: [{apiVersion: v1, kind: Node, name: n1, uid: "` + string(uid) + `"}]`
	node.must(t, "POST", storageAPI+"csinodes", `{metadata: {name: n1, `+owned+`}, spec: {drivers: [{name: disk, nodeID: "1"}]}}`)
	for _, driver := range []string{"gone", "kept"} {
		node.must(t, "POST", resourceAPI+"resourceslices", `{metadata: {name: `+driver+`, `+owned+`},
			spec: {driver: `+driver+`, nodeName: n1, pool: {name: n1, resourceSliceCount: 1}}}`)
	}
	node.must(t, "DELETE", resourceAPI+"resourceslices?fieldSelector=spec.nodeName%3Dn1,spec.driver%3Dgone", "")
	admin.await(t, resourceAPI+"resourceslices/gone", "NotFound")
	node.must(t, "GET", resourceAPI+"resourceslices/kept", "")

	checkAttaching(t, admin, node)
	checkGeneratedClaim(t, admin, node)
	checkRecords(t, admin, node)

	admin.must(t, "DELETE", "/api/v1/nodes/n1", "")
	admin.await(t, storageAPI+"csinodes/n1", "NotFound")
	admin.await(t, resourceAPI+"resourceslices/kept", "NotFound")
}

func checkAttaching(t *testing.T, admin, node apiCaller) {
	admin.must(t, "POST", "/api/v1/persistentvolumes", `{metadata: {name: v},
		spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], csi: {driver: disk, volumeHandle: h}}}`)
	admin.must(t, "POST", defaultAPI+"persistentvolumeclaims", `{metadata: {name: data},
		spec: {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`)
	admin.must(t, "POST", defaultAPI+"pods", `{metadata: {name: db}, spec: {nodeName: n1, tolerations: [{operator: Exists}],
		containers: [{name: c, image: i}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}`)
	path := storageAPI + "volumeattachments/" + attachment.Name(&corev1.CSIPersistentVolumeSource{Driver: "disk", VolumeHandle: "h"}, "n1")
	node.await(t, path, `"attached":false`)
	admin.must(t, "PATCH", path+"/status", `{"status": {"attached": true}}`)
	node.await(t, "/api/v1/nodes/n1", `"volumesAttached":[{"name":"kubernetes.io/csi/disk^h"`)
	node.must(t, "PATCH", "/api/v1/nodes/n1/status", `{"status": {"volumesInUse": ["kubernetes.io/csi/disk^h"]}}`)
	node.must(t, "PATCH", defaultAPI+"persistentvolumeclaims/data/status", `{"status": {"capacity": {"storage": "2Gi"}}}`)
	admin.must(t, "DELETE", defaultAPI+"pods/db?gracePeriodSeconds=0", "")
	node.await(t, path, attachment.DetachingAnnotation)
	node.must(t, "PATCH", "/api/v1/nodes/n1/status", `{"status": {"volumesInUse": null}}`)
	node.await(t, path, "NotFound")
}

func checkGeneratedClaim(t *testing.T, admin, node apiCaller) {
	const claims = resourceAPI + "namespaces/default/resourceclaims/"
	admin.must(t, "POST", resourceAPI+"namespaces/default/resourceclaimtemplates", `{metadata: {name: t},
		spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}}}`)
	admin.must(t, "POST", defaultAPI+"pods", `{metadata: {name: job}, spec: {nodeName: n1, tolerations: [{operator: Exists}],
		containers: [{name: c, image: i}], resourceClaims: [{name: gpu, resourceClaimTemplateName: t}]}}`)
	pod := decoded[corev1.Pod](t, node.await(t, defaultAPI+"pods/job", "resourceClaimStatuses"))
	path := claims + *pod.Status.ResourceClaimStatuses[0].ResourceClaimName

	const allocation = `{"status": {"allocation": {"devices": {"results": [{"request": "r", "driver": "kept", "pool": "n1", "device": "d"}]}}}}`
	const roles = "/apis/rbac.authorization.k8s.io/v1/"
	admin.must(t, "POST", roles+"clusterroles", `{metadata: {name: status},
		rules: [{apiGroups: [resource.k8s.io], resources: [resourceclaims/status], verbs: [patch]}]}`)
	for user, role := range map[string]string{"driver": "status", "scheduler": `"system:kube-scheduler"`} {
		admin.must(t, "POST", roles+"clusterrolebindings", `{metadata: {name: `+user+`},
			roleRef: {kind: ClusterRole, name: `+role+`}, subjects: [{kind: User, name: `+user+`}]}`)
	}
	if code, answer := admin.with("Impersonate-User", "driver").try(t, "PATCH", path+"/status", allocation); code != http.StatusUnprocessableEntity ||
		!strings.Contains(answer, "resourceclaims/binding") {
		t.Errorf("a driver allocates: %d %s", code, answer)
	}
	admin.with("Impersonate-User", "scheduler").must(t, "PATCH", path+"/status", allocation)
	if got := decoded[resourcev1.ResourceClaim](t, node.await(t, path, `"reservedFor":`)).Status.ReservedFor; got[0].UID != pod.UID {
		t.Errorf("reserved for %+v", got)
	}
	// An agent of a release does not know the claims in the status.
	node.must(t, "PATCH", defaultAPI+"pods/job/status", `{"status": {"phase": "Succeeded", "resourceClaimStatuses": null}}`)
	admin.await(t, path, "NotFound")
}
