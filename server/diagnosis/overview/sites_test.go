package overview

import (
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/external"
)

func TestKeptHostsAreNamed(t *testing.T) {
	c := cluster(t)
	record := external.Record{}.ConfigMap()
	c.Put(record)
	wantProblems(t, input(c))
	record.Data[external.KeptKey] = "shop ExternalName nas.lan:80 192.168.1.5\nshop auth-url sso.lan:443"
	c.Put(record)
	const object = "warning configmap/holt-sites-external: "
	wantProblems(t, input(c), object+"the ExternalName nas.lan:80 in shop is allowed to use 192.168.1.5 only because it did before the upgrade: "+
		"to keep access, list the address under private-backends in the ConfigMap holt-sites; "+
		"to revoke access, delete the host's line from this ConfigMap $ kubectl edit configmap/holt-sites-external -n kube-system",
		object+"the auth-url sso.lan:443 in shop may resolve to any private address until")
}

func TestARefusedHostIsAnError(t *testing.T) {
	c := cluster(t, site+", "+hasAddress, `services web spec: {type: ExternalName, externalName: lb.lan}`,
		`nodes n2 metadata: {annotations: {holt.dev/sites: '{"external":{"refused":[{"namespace":"default","kind":"ExternalName",`+
			`"host":"lb.lan","port":80,"address":"192.0.2.50"}]}}'}}, status: {`+isReady+`}`)
	wantProblems(t, input(c), "error ingress/web: the ExternalName lb.lan:80 is refused, because 192.0.2.50 belongs to the cluster")
}

func TestASiteWithoutItsCertificateIsServed(t *testing.T) {
	c := cluster(t, secureSite)
	for _, namespace := range []string{"", "default"} {
		in := input(c)
		in.Namespace = namespace
		in.May = func(string, fsm.Key) bool { return true }
		report := Build(t.Context(), in).Overview
		if report.Sites.Healthy != 1 || len(report.Problems) != 1 {
			t.Errorf("for the namespace %q: got %+v and the problems %+v", namespace, report.Sites, report.Problems)
		}
	}
}
