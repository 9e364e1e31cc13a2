package server_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// checkRecords does what the agent of node n1 does with VolumeCopies, and makes the mistakes that it could make.
func checkRecords(t *testing.T, admin, node apiCaller) {
	const records = "/apis/volumes.holt.dev/v1/volumecopies"
	for name, standby := range map[string]string{"own": "n1", "other": "n3"} {
		admin.must(t, "POST", records, `{metadata: {name: `+name+`}, spec: {request: 1048576, mirror: {primary: n2, port: 17000},
			copies: [{node: n2, id: 1, state: Current}, {node: `+standby+`, id: 2, state: Stale}]}}`)
	}
	listed := decoded[copies.List](t, node.must(t, "GET", records+"?fieldSelector="+copies.NodeField+"%3Dn1", "")).Items
	if len(listed) != 1 || listed[0].Name != "own" || listed[0].Spec.Mirror.Secret == "" {
		t.Fatalf("the node lists %+v", listed)
	}
	for _, r := range [][2]string{{"GET", ""}, {"GET", "/other"}, {"PATCH", "/own"}, {"DELETE", "/own"}} {
		if code, answer := node.try(t, r[0], records+r[1], ""); code != http.StatusForbidden {
			t.Errorf("%v: %d %s", r, code, answer)
		}
	}

	record := &listed[0]
	put := func(what string, want int, change func(*copies.VolumeCopies)) {
		next := record.DeepCopy()
		change(next)
		body, err := json.Marshal(next)
		allSucceed(t, err)
		code, answer := node.try(t, "PUT", records+"/own", string(body))
		if code != want {
			t.Fatalf("%s: %d %s", what, code, answer)
		}
	}
	put("its own promotion", http.StatusForbidden, func(r *copies.VolumeCopies) { r.Spec.Mirror.Primary = "n1" })
	put("a finalizer", http.StatusForbidden, func(r *copies.VolumeCopies) { r.Finalizers = []string{"a.b/c"} })
	put("no revision", http.StatusUnprocessableEntity, func(r *copies.VolumeCopies) { r.ResourceVersion = "" })
	report := func(r *copies.VolumeCopies) { r.Spec.On("n1").Size = 1 << 20 }
	put("a report", http.StatusOK, report)
	put("no change at an old revision", http.StatusConflict, report)

	admin.must(t, "POST", "/api/v1/persistentvolumes", `{metadata: {name: own},
		spec: {capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], csi: {driver: volumes.holt.dev, volumeHandle: own}}}`)
	if code, answer := admin.try(t, "DELETE", records+"/own", ""); code != http.StatusForbidden {
		t.Errorf("the record of a volume is deleted: %d %s", code, answer)
	}
	admin.must(t, "DELETE", records+"/other", "")
	admin.await(t, records+"/other", "NotFound") // its nodes do not exist
	admin.await(t, storageAPI+"storageclasses/sized", copies.Driver)
}
