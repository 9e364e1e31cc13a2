package kinds_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// Every manifest here is valid in Kubernetes. An empty want means that it causes no warning.
func TestAcceptedManifestsAndTheirWarnings(t *testing.T) {
	pod := func(spec, container string) string {
		return `spec: {` + spec + ` containers: [{name: c, image: i, ` + container + `}]}`
	}
	preferring := func(expression string) string {
		return pod(`affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [`+expression+`]}}]}},`, "")
	}
	for _, tc := range []struct{ resource, manifest, want string }{
		{"pods", pod("", `env: [{name: A, value: a}, {name: A, value: b}]`), `spec.containers[0].env[1]: hides previous definition of "A"`},
		{"pods", pod("", `env: [{name: A, value: a}, {name: A, value: "$(A):b"}]`), ""},
		{"pods", pod("", `resources: {requests: {memory: 512m}}`), `requests[memory]: fractional byte value "512m"`},
		{"pods", pod("", `resources: {requests: {cpu: 512m, memory: 1.5Gi, ephemeral-storage: 2Ei, kubernetes.io/a: 500m}}`), ""},
		{"pods", pod("", `ports: [{containerPort: 80}, {containerPort: 80}]`), "ports[1]: duplicate port definition with spec.containers[0].ports[0]"},
		{"pods", pod("", `ports: [{containerPort: 80}, {containerPort: 80, hostPort: 80}]`), "overlapping port definition"},
		{"pods", pod("", `ports: [{containerPort: 53}, {containerPort: 53, protocol: UDP}]`), ""},
		{"pods", pod("", `ports: [{containerPort: 80, hostPort: 80, hostIP: localhost}]`), "is not an IP address"},
		{"pods", pod(`initContainers: [{name: d, image: i, ports: [{name: web, containerPort: 1}]}],`, `ports: [{name: web, containerPort: 2}]`), `duplicate port name "web"`},
		{"pods", pod(`nodeSelector: {beta.kubernetes.io/os: linux},`, ""), `deprecated since v1.14; use "kubernetes.io/os" instead`},
		{"pods", preferring(`{key: a, operator: In, values: ["a b"]}`), "a b is invalid"},
		{"pods", preferring(`{key: a, operator: Gt, values: ["1.5"]}`), ""},
		{"pods", pod(`topologySpreadConstraints: [{maxSkew: 1, topologyKey: "a b", whenUnsatisfiable: ScheduleAnyway}],`, ""), "a null labelSelector"},
		{"pods", pod(`hostAliases: [{ip: "fe00::0", hostnames: [a]}],`, ""), `"fe00::"`},
		{"pods", pod(`volumes: [{name: v, secret: {secretName: s, items: [{key: k, path: a/b}, {key: k, path: a.b}, {key: k, path: a}]}}],`, ""), `overlapping paths: "a/b" with "a"`},
		{"pods", pod(`volumes: [{name: v, projected: {sources: [{}]}}],`, ""), "has no sources provided"},
		{"pods", pod(`volumes: [{name: v, flexVolume: {driver: d}}, {name: w}],`, ""), "spec.volumes[0].flexVolume: Holt cannot mount"},
		{"pods", pod(`volumes: [{name: v, csi: {driver: d}}, {name: w, nfs: {server: s, path: /}}], resourceClaims: [{name: c, resourceClaimName: c}],`, ""), ""},
		{"pods", pod(`schedulerName: My_Scheduler,`, `envFrom: [{secretRef: {name: app-}}], env: [{name: A, valueFrom: {fieldRef: {fieldPath: spec.host}}}]`), ""},
		{"pods", pod("", `securityContext: {allowPrivilegeEscalation: false, capabilities: {add: [SYS_ADMIN]}}`), ""},
		{"podtemplates", `template: {spec: {nodeName: a, schedulingGates: [{name: g}], containers: [{name: c, image: " "}]}}`, ""},
		{"podtemplates", `template: {metadata: {annotations: {seccomp.security.alpha.kubernetes.io/pod: unconfined}}, ` + pod("", "") + `}`, "template.metadata.annotations[seccomp"},
		{"services", `spec: {clusterIP: None}`, ""},
		{"services", `spec: {clusterIP: None, sessionAffinity: ClientIP}`, "ignored for headless services"},
		{"services", `spec: {type: LoadBalancer, ports: [{port: 1}], loadBalancerSourceRanges: ["2001:DB8::/32"]}`, `"2001:db8::/32"`},
		{"secrets", `type: kubernetes.io/tls, data: {tls.crt: "", tls.key: ""}`, "failed to find any PEM data"},
		{"resourcequotas", `spec: {hard: {cpu: 2, limits.cpu: 1}}`, "ResourceQuota cpu (2) should be less than limits.cpu (1)"},
		{"persistentvolumeclaims", `spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100m}}}`, "fractional byte value"},
		{"csidrivers.storage.k8s.io", `spec: {tokenRequests: [{audience: a}]}`, "possible logging of tokens"},
		{"csidrivers.storage.k8s.io", `spec: {tokenRequests: [{audience: a}], serviceAccountTokenInSecrets: false}`, ""},
		{"csistoragecapacities.storage.k8s.io", `storageClassName: c, nodeTopology: {matchLabels: {beta.kubernetes.io/os: linux}}`, "deprecated"},
		{"resourceslices.resource.k8s.io", `spec: {driver: GPU.example.com, nodeName: a, pool: {name: p, resourceSliceCount: 1}}`, "should be lowercase"},
	} {
		k := find(t, tc.resource)
		obj := create(t, k, `{metadata: {name: x}, `+tc.manifest+`}`)
		sameProblems(t, append(problems(k, obj), newProblems(k, obj)...))
		if got := k.Warnings(obj); len(got) != min(len(tc.want), 1) || !strings.Contains(strings.Join(got, ""), tc.want) {
			t.Errorf("%s\ngot %q, want %q", tc.manifest, got, tc.want)
		}
	}
}

func TestWarningsAreBounded(t *testing.T) {
	c := corev1.Container{Env: slices.Repeat([]corev1.EnvVar{{Name: strings.Repeat("A", 5000)}}, 100)}
	got := find(t, "pods").Warnings(&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{c}}})
	if size := len(strings.Join(got, "")); size == 0 || size > 8<<10 {
		t.Errorf("%d bytes of warnings", size)
	}
}
