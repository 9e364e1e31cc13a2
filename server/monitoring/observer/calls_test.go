package observer_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/console/consoletest"
)

// warn gives a pod of the shop a warning that has been repeated over a span of time.
func (w *world) warn(reason, message string, first, last time.Time) {
	pod := w.pods()[0]
	w.Put(&corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: "default", Name: "e"},
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: "default", Name: pod.Name, UID: pod.UID},
		Type:           corev1.EventTypeWarning, Reason: reason, Message: message,
		Count: 6, FirstTimestamp: metav1.NewTime(first), LastTimestamp: metav1.NewTime(last),
	})
	w.elapse(time.Second)
}

func (w *world) warnForAMinute(reason, message string) {
	first := time.Now()
	w.elapse(time.Minute)
	w.warn(reason, message, first, time.Now())
}

func TestAFailingLookupShowsTheDeletedService(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("services", "default/db", `spec: {ipFamilies: [IPv4], ports: [{port: 5432}]}`)
		w.elapse(time.Second)
		db, _ := w.Store.View().Get(keyOf("services", "db"))
		w.as("ann", func() { w.Remove(db.Value) })
		w.warnForAMinute(problem.EventLookupFailed, "the name db does not resolve")
		w.wantProblems(`^warning at-risk deployment/shop: .* the name db does not resolve .* service/db deleted by "ann"`)
		w.elapse(10 * time.Second)
		w.as("ann", func() { w.Add("services", "default/db", `spec: {ipFamilies: [IPv4], ports: [{port: 5432}]}`) })
		w.elapse(time.Second)
		w.wantProblems(`^warning progressing deployment/shop: .* that was before the latest change \| wait`)
	})
}

func TestBlockedConnectionsNameThePoliciesOfTheClient(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("networkpolicies.networking.k8s.io", "default/only-dns", `spec: {policyTypes: [Egress], egress: [{ports: [{port: 53, protocol: UDP}]}]}`)
		w.warnForAMinute(problem.EventEgressBlocked, "no egress rule allows port 5432")
		w.wantProblems(`^warning at-risk deployment/shop: .* dropping its connections in the last 61s: .*; see networkpolicy/only-dns .* networkpolicy/only-dns created.*false$`)
		w.wantText(w.why(deployments, "shop", w.tenant("deployments", "replicasets", "pods", "events")), false, "only-dns")
		w.warnForAMinute(problem.EventOutsideBlocked, "no egress rule allows 192.0.2.1:443")
		w.wantProblems(`to the outside .* with an ipBlock .*\(advisory\)$`)
	})
}

func TestServicesThatCannotWorkAsWritten(t *testing.T) {
	for name, test := range map[string]struct{ spec, want string }{
		"an alias of a Service": {spec: "type: ExternalName, externalName: shop.default.svc.cluster.local"},
		"an alias of a pod":     {spec: "type: ExternalName, externalName: shop-0.shop.default.svc.cluster.local."},
		"a lost target": {"type: ExternalName, externalName: db.data.svc.cluster.local",
			"^warning at-risk service/db: its externalName points to service/db in data, which does not exist"},
		"an address":        {"type: ExternalName, externalName: 192.0.2.1", `is an IP address.*\(advisory\)$`},
		"a headless one":    {spec: "clusterIP: None, selector: {app: shop}, ipFamilies: [IPv4], ports: [{port: 80, targetPort: 80}]"},
		"a translated port": {"clusterIP: None, selector: {app: shop}, ipFamilies: [IPv4], ports: [{port: 8080, targetPort: 80}]", "its port 8080 is not translated"},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(w *world) {
				w.Add("services", "default/db", "spec: {"+test.spec+"}")
				w.elapse(2 * time.Minute)
				if test.want == "" {
					w.wantProblems()
					return
				}
				w.wantProblems(test.want)
				w.wantText(w.why("services", "db", w.tenant(consoletest.ViewResources...)), false, "does not exist")
			})
		})
	}
}

func TestFailingConnectionsToEndpointsOutsideTheCluster(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("services", "default/db", `spec: {ipFamilies: [IPv4], ports: [{port: 5432}]}`)
		w.Add("endpointslices.discovery.k8s.io", "default/db", `metadata: {labels: {kubernetes.io/service-name: db}}, addressType: IPv4,
			ports: [{name: "", port: 5432, protocol: TCP}], endpoints: [{addresses: [192.0.2.1]}]`)
		w.elapse(time.Second)
		w.setTraffic(nodestats.Target{Kind: nodestats.KindService, Namespace: "default", Name: "db"}, 5, 5)
		w.elapse(90 * time.Second)
		w.wantProblems(`^error down service/db: all connections to service/db fail: .* \| check that its endpoints are running`)
	})
}

func TestSuspendedWorkIsAdvisory(t *testing.T) {
	withShop(t, func(w *world) {
		const job = `template: {spec: {restartPolicy: Never, containers: [{name: main, image: dump}]}}`
		w.Add("jobs.batch", "default/once", `spec: {suspend: true, `+job+`}`)
		w.Add("cronjobs.batch", "default/nightly", `spec: {suspend: true, schedule: "0 0 * * *", jobTemplate: {spec: {`+job+`}}}`)
		w.wantProblems(`^warning idle cronjob/nightly: .*is suspended.*\(advisory\)$`)
		w.wantText(w.why("jobs.batch", "once", nil), true, "is suspended, so it starts no pods")
	})
}

func TestAnUnavailableServiceExplainsItsFailingClient(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("networkpolicies.networking.k8s.io", "default/other", `spec: {podSelector: {matchLabels: {app: other}}}`)
		w.warnForAMinute(problem.EventServiceUnavailable, "the Service db has no ready endpoint")
		w.wantProblems()
		w.setTraffic(shopSite, 20, 20)
		w.elapse(50 * time.Second)
		w.wantProblems(`^error down deployment/shop: .*; a possible cause: .* the Service db has no ready endpoint \| fix that Service`)
		w.wantText(w.why(deployments, "shop", nil), false, "networkpolicy/other")
	})
}
