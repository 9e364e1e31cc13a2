package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/network/noderules"
	"github.com/holt-project/holt/internal/testkit"
)

// limitCase drives the namespace of the limit's name to that limit.
type limitCase struct {
	limit string
	short int // replaces the default in the short form, unless zero
	each  int // the amount of one object of a sum
	// object returns object number i, with at least the amount n: its collection as [GROUP/]RESOURCE, and its YAML.
	object func(i, n int) (collection, body string)
}

const (
	tenantContainer = `name: c, image: "holt.local/toolbox:1", args: [sleep]`
	nowhere         = "nodeSelector: {at: nowhere}, containers: [{" + tenantContainer + "}]"
	ownPod          = "metadata: {generateName: own-, labels: {app: own}}, spec: {containers: [{" + tenantContainer + "}]}"
)

// yamlList returns n items, in which # counts from 1.
func yamlList(n int, item string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = "{" + strings.ReplaceAll(item, "#", fmt.Sprint(i+1)) + "}"
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func limitCases() []limitCase {
	padded := func(collection, rest string) func(int, int) (string, string) {
		return func(_, n int) (string, string) {
			return collection, "metadata: {generateName: x-, annotations: {a: " + strings.Repeat("x", n) + "}}, " + rest
		}
	}
	// listed replaces LIST in the spec by n items, and @ in the item by i.
	listed := func(collection, body, item string) func(int, int) (string, string) {
		return func(i, n int) (string, string) {
			list := yamlList(n, strings.ReplaceAll(item, "@", fmt.Sprint(i)))
			return collection, "metadata: {generateName: x-}, spec: {" + strings.Replace(body, "LIST", list, 1) + "}"
		}
	}
	const (
		selecting = "selector: {app: own}, "
		policies  = "networking.k8s.io/networkpolicies"
	)
	const balancer = selecting + "type: LoadBalancer, allocateLoadBalancerNodePorts: false, "
	return []limitCase{
		{"policy-terms", 500, 124, listed(policies, "ingress: LIST", "from: [{podSelector: {matchLabels: {a@: b#}}}]")},
		{"policy-ranges", 30_000, 5000, listed(policies, "ingress: [{ports: LIST}]", "port: #1")},
		{"services", 20, 1, listed("services", "ports: LIST", "port: 80")},
		{"service-ports", 2000, 1000, listed("services", selecting+"ports: LIST", "name: p#, port: #")},
		{"sctp-ports", 0, 50, listed("services", selecting+"ports: LIST", "name: p#, port: #, protocol: SCTP")},
		{"node-ports", 0, 500, listed("services", selecting+"type: NodePort, ports: LIST", "name: p#, port: #")},
		{"load-balancers", 5, 1, listed("services", balancer+"ports: LIST", "port: 20@")},
		{"source-ranges", 0, 250, func(i, n int) (string, string) {
			ranges := strings.NewReplacer("{", "", "}", "").Replace(yamlList(n, "198.18.#.0/25"))
			return "services", fmt.Sprintf("metadata: {generateName: x-}, spec: {%sports: [{port: %d}], loadBalancerSourceRanges: %s}",
				balancer, 9000+i, ranges)
		}},
		{"pending-pods", 200, 1, listed("pods", nowhere, "")},
		{"cronjobs", 20, 1, listed("batch/cronjobs",
			`schedule: "* * * * *", concurrencyPolicy: Forbid, `+
				`jobTemplate: {spec: {template: {spec: {restartPolicy: Never, `+nowhere+"}}}}", "")},
		{"claims", 20, 1, listed("persistentvolumeclaims", "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}", "")},
		{"bytes", 2 << 20, 250_000, padded("configmaps", "data: {}")},
		{"pod-bytes", 2 << 20, 250_000, padded("pods", "spec: {"+nowhere+"}")},
		{"event-bytes", 2 << 20, 250_000, padded("events", "involvedObject: {namespace: event-bytes}")},
		{"containers-per-pod", 3, 0, listed("pods", "containers: LIST", strings.Replace(tenantContainer, "name: c", "name: c#", 1)+
			", readinessProbe: {periodSeconds: 1, tcpSocket: {port: 1}}")},
		{"volumes-per-pod", 20, 0, listed("pods", "automountServiceAccountToken: false, containers: [{"+tenantContainer+"}], volumes: LIST",
			"name: v#, projected: {sources: [{serviceAccountToken: {path: t}}]}")},
		{"mounts-per-pod", 20, 0, listed("pods", "automountServiceAccountToken: false, volumes: [{name: v, emptyDir: {}}], "+
			"containers: [{"+tenantContainer+", volumeMounts: LIST}]", "name: v, mountPath: /m#, subPath: s#")},
		{"ports-per-pod", 200, 0, listed("pods", "containers: [{"+tenantContainer+", ports: LIST}]",
			"containerPort: #, hostPort: #, protocol: UDP")},
		{"sctp-ports-per-pod", 0, 0, listed("pods", "containers: [{"+tenantContainer+", ports: LIST}]",
			"containerPort: #, hostPort: #, protocol: SCTP")},
	}
}

// tenant has the role admin in its namespaces.
type tenant struct {
	*testing.T
	cluster *harness.Cluster
	http    *http.Client
}

func (u tenant) create(namespace, collection, body string) error {
	api := "/api/v1"
	if group, resource, ok := strings.Cut(collection, "/"); ok {
		api = "/apis/" + group + "/v1"
		collection = resource
	}
	data, err := yaml.YAMLToJSON([]byte("{" + body + "}"))
	testkit.Must(u, err)
	url := harness.URL(u.cluster.Servers()[0]) + api + "/namespaces/" + namespace + "/" + collection
	req, err := http.NewRequestWithContext(u.Context(), http.MethodPost, url, strings.NewReader(string(data)))
	testkit.Must(u, err)
	req.Header = http.Header{"Content-Type": {"application/json"}, "Impersonate-User": {"tenant"}}
	resp, err := u.http.Do(req)
	testkit.Must(u, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusCreated {
		return fmt.Errorf("%s: %.600s", resp.Status, answer)
	}
	return err
}

// enter gives the tenant a namespace.
func (u tenant) enter(namespace string) {
	testkit.Must(u, u.cluster.NewNamespace(within(u.T, bound), namespace))
	kubectl(u.T, u.cluster, "create", "rolebinding", "-n", namespace, "tenant", "--clusterrole=admin", "--user=tenant")
}

func (u tenant) setLimit(namespace, limit string, value int) {
	kubectl(u.T, u.cluster, "annotate", "--overwrite", "namespace", namespace, fmt.Sprint(limits.Prefix, limit, "=", value))
}

// reach creates objects until the limit refuses one.
func (u tenant) reach(c limitCase, full bool) {
	l := limits.All[slices.IndexFunc(limits.All, func(l *limits.Limit) bool { return l.Name == c.limit })]
	most := int(l.Default)
	u.enter(c.limit)
	if !full && c.short > 0 {
		most = c.short
		u.setLimit(c.limit, c.limit, most)
	}
	if collection, _ := c.object(0, 1); strings.Contains(collection, "policies") || collection == "services" && c.each > 1 {
		testkit.Must(u, u.create(c.limit, "pods", ownPod))
	}
	if c.limit == "pending-pods" {
		testkit.Must(u, u.create(c.limit, "apps/deployments", "metadata: {name: many}, spec: {replicas: 1000000000, "+
			"selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {"+nowhere+"}}}"))
		kubectl(u.T, u.cluster, "wait", "-n", c.limit, "deployment/many", "--for=condition=ReplicaFailure", "--timeout=100s")
	}
	for i := 0; ; i++ {
		collection, body := c.object(i, cmp.Or(c.each, most+i))
		switch err := u.create(c.limit, collection, body); {
		case err == nil && i < most/cmp.Or(c.each, most):
		case err == nil:
			u.Fatalf("%s: object %d was accepted", c.limit, i)
		case !strings.Contains(err.Error(), limits.Prefix+c.limit+"=") || i == 0 && c.limit != "pending-pods":
			u.Fatalf("%s: object %d: %v", c.limit, i, err)
		default:
			return
		}
	}
}

// TestANamespaceHarmsOnlyItself lowers most limits, to be quick. It goes to the default of each limit that matches the
// regular expression $HOLT_FULL_LIMITS, and starts a bystander after each of these. "pinned" adds 3,000 pods for one node.
// With -v it prints their times.
func TestANamespaceHarmsOnlyItself(t *testing.T) {
	sideBySide(t, medium)
	full, err := regexp.Compile(cmp.Or(os.Getenv("HOLT_FULL_LIMITS"), "^$"))
	testkit.Must(t, err)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	node := networkNode{c, c.Agents()[0]}
	tls, err := c.Identity().ClientTLS()
	testkit.Must(t, err)
	u := tenant{t, c, &http.Client{Transport: &http.Transport{TLSClientConfig: tls, ForceAttemptHTTP2: true}, Timeout: bound}}
	defer u.http.CloseIdleConnections()
	var ports []int32
	bystander := func(name string) {
		t.Helper()
		began := time.Now()
		ports = append(ports, whoamiIn(t, c, "beside-"+name, 1))
		for _, port := range ports {
			_, err := harness.AwaitAnswers(within(t, bound), nodeURL(node.host, port), 1)
			testkit.Must(t, err)
		}
		t.Logf("a bystander beside %s serves after %s", name, time.Since(began).Round(time.Millisecond))
	}
	for _, lc := range limitCases() {
		u.reach(lc, full.MatchString(lc.limit))
		if full.MatchString(lc.limit) {
			bystander(lc.limit)
		}
	}
	node.awaitOutput(t, `User "tenant" cannot patch`,
		"annotate", "--as=tenant", "--overwrite", "namespace", "bytes", limits.Prefix+"bytes=1Ti")

	// A control loop adds the endpoints. The first pod fits.
	u.enter("endpoints")
	u.setLimit("endpoints", "endpoints", 150)
	testkit.Must(t, u.create("endpoints", "services",
		"metadata: {name: s}, spec: {selector: {app: own}, ports: "+yamlList(100, "name: p#, port: #")+"}"))
	for _, want := range []string{"10.42.", "exceeded the limit endpoints"} {
		testkit.Must(t, u.create("endpoints", "pods", ownPod))
		node.awaitOutput(t, want, "describe", "-n", "endpoints", "service/s")
	}

	// These pods are small, and would be huge in the agent.
	u.enter("swelling")
	testkit.Must(t, errors.Join(
		u.create("swelling", "secrets", "metadata: {name: s}, stringData: {a: "+strings.Repeat("x", 1e6)+"}"),
		u.create("swelling", "pods", "metadata: {name: files}, spec: {containers: [{"+tenantContainer+"}], "+
			"volumes: [{name: v, secret: {secretName: s, items: "+yamlList(5000, "key: a, path: f#")+"}}]}"),
		u.create("swelling", "pods", "metadata: {name: env}, spec: {containers: [{"+tenantContainer+", env: "+
			yamlList(60, `name: A, value: "$(A)$(A)"`)+"}]}")))
	node.awaitOutput(t, "volumes exceed 64 MiB", "describe", "-n", "swelling", "pod/files")
	node.awaitOutput(t, "arguments exceed 8 MiB", "describe", "-n", "swelling", "pod/env")

	// The node rejects each of these pods.
	u.enter("rejected")
	testkit.Must(t, u.create("rejected", "apps/replicasets", "metadata: {name: r}, spec: {replicas: 120, selector: {matchLabels: {a: b}}, "+
		"template: {metadata: {labels: {a: b}}, spec: {nodeName: "+node.host.Name+", "+nowhere+"}}}"))
	node.awaitOutput(t, "created one at a time", "events", "-n", "rejected", "--types=Warning", "--for=replicaset/r")
	if full.MatchString("pinned") { // each of these pods would fit alone
		u.enter("pinned")
		testkit.Must(t, u.create("pinned", "apps/statefulsets", "metadata: {name: s}, spec: {replicas: 3000, podManagementPolicy: Parallel, "+
			"selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {nodeName: "+node.host.Name+", containers: [{"+
			tenantContainer+", ports: [{containerPort: 1, hostPort: 7777}]}]}}}"))
		node.awaitOutput(t, "Failed", "get", "-n", "pinned", "pod/s-2999", "-o", "jsonpath={.status.phase}")
	}
	bystander("all")

	// A lowered limit stands for policies that an older release has stored.
	u.setLimit("policy-terms", "policy-terms", 10)
	testkit.Must(t, c.Local.KillProcess(within(t, bound), node.host.Name))
	testkit.Must(t, c.Local.Start(within(t, bound), node.host.Name))
	bystander("restart")
	awaitCondition := func(want bool) {
		t.Helper()
		what := fmt.Sprint(noderules.Condition, " is ", want)
		testkit.Must(t, harness.AwaitCommand(within(t, bound), what, func(ctx context.Context) error {
			out, err := c.Kubectl(ctx, "get", "nodes", "-o", `jsonpath={..conditions[?(@.type=="`+noderules.Condition+`")].message}`)
			if err == nil && (want && !strings.Contains(out, "namespace policy-terms") || !want && out != "") {
				return fmt.Errorf("its message is %q", out)
			}
			return err
		}))
	}
	awaitCondition(true)
	u.setLimit("policy-terms", "policy-terms", int(limits.PolicyTerms.Default))
	awaitCondition(false)
}
