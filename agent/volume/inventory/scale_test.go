package inventory_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestManyDeletionsShareAReportAndTheAgentListsWhatItOmits(t *testing.T) {
	const count = 160
	n := newNode(t)
	long := strings.Repeat("c", 240)
	for i := range count {
		pv := n.addVolume(fmt.Sprint(long[:200], i), 1)
		pv.Spec.ClaimRef.Name = long
		pv.Spec.StorageClassName = long
		pv.DeletionTimestamp = new(metav1.Now())
	}
	reports := 0
	n.beforeReport = func() error {
		reports++
		return nil
	}
	testkit.Must(t, n.Reclaim(t.Context()))
	if published, _ := volumedata.ReportOf(n.node()); reports != 1 || published.Omitted == 0 {
		t.Errorf("there were %d reports, and the last omits %d volumes", reports, published.Omitted)
	}

	answer := httptest.NewRecorder()
	testkit.Must(t, n.Serve(answer, httptest.NewRequest("GET", volumedata.ReportRoute, nil)))
	var whole volumedata.Report
	testkit.Must(t, json.Unmarshal(answer.Body.Bytes(), &whole))
	if len(whole.Data) != count || whole.Omitted != 0 {
		t.Errorf("the agent lists %d volumes, and omits %d", len(whole.Data), whole.Omitted)
	}
}
