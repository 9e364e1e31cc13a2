package compose

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// afterDeploy returns a cluster in which the Services and Deployments of a project have rolled out.
func afterDeploy(t *testing.T, archive string, before Cluster) (c Cluster) {
	t.Helper()
	for _, u := range objectsOf(t, load(t, inCluster(shop(t, archive), before))) {
		switch u.GetKind() {
		case "Service":
			c.Services = append(c.Services, decode[corev1.Service](t, u))
		case deployment:
			c.Deployments = append(c.Deployments, decode[appsv1.Deployment](t, u))
		}
	}
	return c
}

func TestWhichServicesGetAStableAddress(t *testing.T) {
	const file = `services:
  web: {image: x, ports: ["81:80"], networks: {default: {aliases: [www]}}}
  peers: {image: x, deploy: {endpoint_mode: dnsrr}}
  task: {image: x, ports: ["82:80"], deploy: {mode: replicated-job}}
  listed: {image: x, expose: [80], deploy: {endpoint_mode: vip}}`
	const always = `Service peers ...clusterIP:None
		! Deployment peers ...own-names
		Service task ...clusterIP:None
		Service task-published ...targetPort:80}
		! Job task-...containerPort
		! Job task-...own-names
		Service listed-vip ...port:80
`
	const withRules = always + `Service web ...externalName:web-vip.
		Service web-vip ...all-ports:true
		Deployment web ...own-names:web www}`
	const withoutRules = always + "Service web ...clusterIP:None\n! all-ports\n! own-names\n! containerPort\n! fallback-ports"
	dir := shop(t, file)
	expect(t, objects(t, load(t, Options{Dir: dir})), withRules)

	proxy := metav1.ObjectMeta{Name: "web", Annotations: map[string]string{BackendsAnnotation: "peers"}}
	upgrading := Cluster{LacksRules: true, Deployments: []*appsv1.Deployment{{ObjectMeta: proxy}}}
	expect(t, objects(t, load(t, inCluster(dir, upgrading))), withoutRules+"\nDeployment web ...backends:peers")
	upgrading.LacksRules = false
	expect(t, objects(t, load(t, inCluster(dir, upgrading))), withRules+"\n! backends")

	migrated := afterDeploy(t, file, Cluster{})
	migrated.LacksRules = true
	p := load(t, inCluster(dir, migrated))
	expect(t, objects(t, p), withRules)
	expect(t, fmt.Sprint(p.Notes), "reach only the listed ports of")
}

func TestAnOldNodeNeedsAListOfPorts(t *testing.T) {
	for _, key := range []string{"deploy: {endpoint_mode: vip}", "x-holt: {sleep: 10m}"} {
		_, err := Load(t.Context(), inCluster(shop(t, "services: {a: {image: x, "+key+"}}"), Cluster{LacksRules: true}))
		expect(t, fmt.Sprint(err), "finish the upgrade")
	}
}

func TestEachPodIsReachedOnItsOwnPort(t *testing.T) {
	listeningOn := func(port int) string {
		return fmt.Sprintf(`services: {web: {image: x, ports: ["81:%d", "82:%[1]d"]}}`, port)
	}
	expectFallback := func(live Cluster, port int) {
		t.Helper()
		expect(t, objects(t, load(t, inCluster(shop(t, listeningOn(3000)), live))), fmt.Sprintf(
			`Service web-published ...fallback-ports:tcp-81=%d,tcp-82=%[1]d}...port:81,protocol:TCP,targetPort:tcp-81}...port:82,protocol:TCP,targetPort:tcp-81}
			NetworkPolicy service-web ...{port:tcp-81,protocol:TCP}
			NetworkPolicy service-web ...{port:%[1]d,protocol:TCP}
			Deployment web ...ports:[{containerPort:3000,name:tcp-81,protocol:TCP}]`, port))
	}
	expectFallback(afterDeploy(t, listeningOn(8080), Cluster{}), 3000)

	withoutNames := afterDeploy(t, listeningOn(8080), Cluster{LacksRules: true})
	expectFallback(withoutNames, 8080)

	migrated := afterDeploy(t, listeningOn(3000), withoutNames)
	expectFallback(Cluster{Services: migrated.Services, Deployments: withoutNames.Deployments}, 8080) // a task has failed
	migrated.Deployments[0].Status = appsv1.DeploymentStatus{Replicas: 2, UpdatedReplicas: 1}
	expectFallback(migrated, 8080)
	migrated.Deployments[0].Status.Replicas = 1
	expectFallback(migrated, 3000)
}
