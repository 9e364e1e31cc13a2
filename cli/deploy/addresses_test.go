package deploy

import (
	"context"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

func TestALostPodHoldsNoSiteUpWhileOthersServe(t *testing.T) {
	for _, othersServe := range []bool{true, false} {
		if got := stopsSite(holtapi.Finding{Severity: holtapi.SeverityError, OthersServe: othersServe}); got == othersServe {
			t.Errorf("OthersServe is %t, and the finding stops the site: %t", othersServe, got)
		}
	}
}

func TestPastTrafficHoldsNoDeployUp(t *testing.T) {
	s := serving(t, webAndWorker)
	s.setStatus(s.state().ofKind(apply.Ingress)[0], "{loadBalancer: {ingress: [{ip: 192.0.2.1}]}}")
	site := s.state().ofKind(apply.Ingress)[0]
	for _, ofTraffic := range []bool{true, false} {
		d := s.connect(&strings.Builder{}, nil)
		d.Diagnose = func(context.Context, *client.Client, string, string, string) (holtapi.Diagnosis, error) {
			return holtapi.Diagnosis{Findings: []holtapi.Finding{{Severity: holtapi.SeverityError, OfTraffic: ofTraffic}}}, nil
		}
		e := d.newExecutor(&plan{}, "")
		address, err := e.observeAddress(t.Context(), s.state(), site)
		if err != nil || address.ready != ofTraffic {
			t.Errorf("OfTraffic is %t, and the site is ready: %t (%v)", ofTraffic, address.ready, err)
		}
		if o := e.examine(t.Context(), workload{live: newObject(apply.StatefulSet, "shop", "db")}); o.faulty == ofTraffic {
			t.Errorf("OfTraffic is %t, and the workload is faulty: %t", ofTraffic, o.faulty)
		}
		if o, _ := d.diagnose(t.Context(), site); !o.faulty {
			t.Error("the project's status misses the finding")
		}
	}
}
