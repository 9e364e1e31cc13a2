package kinds_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// The answers in this file are those of kube-apiserver; see make compare.

// podPlus returns a pod with more fields in its specification and in its only container.
func podPlus(spec, container string) string {
	return `{metadata: {name: p}, spec: {containers: [{name: c, image: i, ` + container + `}], ` + spec + `}}`
}

func annotatedPod(annotation, container string) string {
	return strings.Replace(podPlus("", container), "name: p", "name: p, annotations: {"+annotation+"}", 1)
}

func TestNewObjectsThatKubernetesRefuses(t *testing.T) {
	const (
		claim    = "volumes: [{name: v, persistentVolumeClaim: {claimName: a}}]"
		mount    = "volumeMounts: [{name: v, mountPath: /v, "
		device   = "volumeDevices: [{name: v, devicePath: /dev/v}]"
		appArmor = "container.apparmor.security.beta.kubernetes.io/"
		slices   = "endpointslices.discovery.k8s.io"
	)
	hints := func(text string) string {
		return `{addressType: IPv4, endpoints: [{addresses: [10.0.0.1], hints: {` + text + `}}]}`
	}
	for _, test := range []struct{ resource, manifest, want string }{
		{"pods", podPlus(claim, mount+"recursiveReadOnly: Enabled, readOnly: true}]"), ""},
		{"pods", podPlus(claim, mount+"recursiveReadOnly: Disabled}]"), ""},
		{"pods", podPlus(claim, mount+"recursiveReadOnly: Enabled}]"), "recursiveReadOnly: Forbidden: may only be specified when readOnly is true"},
		{"pods", podPlus(claim, mount+"recursiveReadOnly: IfPossible, readOnly: true, mountPropagation: HostToContainer}]"), "when mountPropagation is None"},
		{"pods", podPlus(claim, mount+"recursiveReadOnly: Maybe}]"), "recursiveReadOnly: Unsupported value"},
		{"pods", podPlus(claim, mount+"}], "+device), "must not already exist in volumeDevices"},
		{"pods", podPlus(claim+", hostUsers: false", device), "volumeDevices: Forbidden"},
		{"pods", podPlus("hostnameOverride: a.example.com", ""), ""},
		{"pods", podPlus("hostnameOverride: A_", ""), "spec.hostnameOverride: Invalid value"},
		{"pods", podPlus("hostnameOverride: "+strings.Repeat("a.", 32)+"a", ""), "spec.hostnameOverride: Too long"},
		{"pods", podPlus("hostnameOverride: a, hostNetwork: true", ""), "when hostNetwork is true"},
		{"pods", podPlus("hostnameOverride: a, setHostnameAsFQDN: true", ""), "when setHostnameAsFQDN is true"},
		{"pods", podPlus("hostUsers: false", "securityContext: {procMount: Unmasked}"), ""},
		{"pods", podPlus("", "securityContext: {procMount: Unmasked}"), "`hostUsers` must be false"},
		{"pods", podPlus("hostNetwork: true, securityContext: {sysctls: [{name: net.core.somaxconn}]}", ""), "when 'hostNetwork' is true"},
		{"pods", podPlus("hostIPC: true, securityContext: {sysctls: [{name: kernel.shmmax}]}", ""), "when 'hostIPC' is true"},
		{"pods", podPlus("resources: {limits: {ephemeral-storage: 1Gi}}", ""), "spec.resources.limits[ephemeral-storage]: Unsupported value"},
		{"pods", podPlus("resources: {claims: [{name: a}]}", ""), "spec.resources.claims: Forbidden"},
		{"pods", podPlus("", "resources: {limits: {cpu: 1, hugepages-2Mi: 3Mi}}"), "3Mi is not positive integer multiple of hugepages-2Mi"},
		{"pods", podPlus("", "resources: {limits: {hugepages-2Mi: 4Mi}}"), "HugePages require cpu or memory"},
		{"pods", podPlus(claim, "env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a, key: A}}}]"), "must be of type emptyDir"},
		{"pods", podPlus("volumes: [{name: v, image: {}}]", ""), "image.reference: Required value"},
		{"pods", podPlus("volumes: [{name: v, projected: {sources: [{secret: {name: a, items: [{key: a, path: a}]}}, "+
			"{configMap: {name: a, items: [{key: b, path: a}]}}]}}]", ""), "conflicting duplicate paths"},
		{"pods", podPlus("volumes: [{name: v, ephemeral: {volumeClaimTemplate: {metadata: {name: a}}}}]", ""), "metadata.name: Forbidden"},
		{"pods", annotatedPod(`controller.kubernetes.io/pod-deletion-cost: "-5"`, ""), ""},
		{"pods", annotatedPod(`controller.kubernetes.io/pod-deletion-cost: "+5"`, ""), "must be a 32bit integer"},
		{"pods", annotatedPod("seccomp.security.alpha.kubernetes.io/pod: strict", ""), "must be a valid seccomp profile"},
		{"pods", annotatedPod(appArmor+"other: unconfined", ""), "container not found"},
		{"pods", annotatedPod(appArmor+"c: strict", ""), "invalid AppArmor profile name"},
		{"pods", annotatedPod(appArmor+"c: localhost/a", "securityContext: {appArmorProfile: {type: Unconfined}}"), "annotation and field must match"},
		{slices, hints("forZones: [{name: a}], forNodes: [{name: a}]"), ""},
		{slices, hints("forZones: [{name: a}, {name: a}]"), "hints.forZones[1].name: Duplicate value"},
		{slices, hints("forNodes: [{name: A_}]"), "hints.forNodes[0].name: Invalid value"},
		{slices, hints("forNodes: [" + strings.Repeat("{name: a}, ", 9) + "]"), "hints.forNodes: Too many"},
		{"services", `{spec: {type: ExternalName, externalName: a.example, ipFamilyPolicy: SingleStack}}`, "spec.ipFamilyPolicy: Forbidden"},
		{"nodes", `{spec: {podCIDR: a}}`, "spec.podCIDRs[0]: Invalid value"},
	} {
		k := find(t, test.resource)
		obj := create(t, k, test.manifest)
		got := strings.Join(append(problems(k, obj), newProblems(k, obj)...), "; ")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s:\n got %q\nwant %q", test.manifest, got, test.want)
		}
	}
}

func TestDefaultsThatKubernetesSets(t *testing.T) {
	for _, test := range []struct{ resource, manifest, want string }{
		{"pods", podPlus("terminationGracePeriodSeconds: -1", ""), `"terminationGracePeriodSeconds":1,`},
		{"pods", podPlus("schedulingGates: [{name: a}]", ""), `"reason":"SchedulingGated"`},
		{"nodes", `{spec: {podCIDRs: [10.0.0.0/24]}}`, `"podCIDR":"10.0.0.0/24"`},
		{"nodes", `{spec: {podCIDR: 10.0.0.0/24}}`, `"podCIDRs":["10.0.0.0/24"]`},
		{"serviceaccounts", `{secrets: [{name: a, namespace: b}]}`, `"secrets":[{"name":"a"}]`},
		{"resourceclaims.resource.k8s.io", `{spec: {devices: {requests: [{exactly: {tolerations: [{key: a}]}}]}}}`, `"operator":"Equal"`},
	} {
		got, err := json.Marshal(create(t, find(t, test.resource), test.manifest))
		if err != nil || !strings.Contains(string(got), test.want) {
			t.Errorf("%s: %s lacks %s (%v)", test.manifest, got, test.want, err)
		}
	}
}

func TestPartsThatKubernetesRefuses(t *testing.T) {
	ephemeral := func(fields string) string {
		return `{spec: {ephemeralContainers: [{name: e, image: i, ` + fields + `}]}}`
	}
	pod := podPlus("volumes: [{name: v}]", "resources: {limits: {cpu: 1}}")
	for _, test := range []struct{ resource, stored, part, body, want string }{
		{"pods", pod, "status", `{status: {podIP: 10.0.0.1, podIPs: [{ip: 10.0.0.1}, {ip: "fd00::1"}]}}`, ""},
		{"pods", pod, "status", `{status: {podIP: a}}`, "status.podIPs[0]: Invalid value"},
		{"pods", pod, "status", `{status: {podIPs: [{ip: 10.0.0.1}, {ip: 10.0.0.2}]}}`, "one IP for each IP family"},
		{"pods", pod, "status", `{status: {hostIPs: [{ip: 10.0.0.1}]}}`, "must be equal to `hostIP`"},
		{"pods", pod, "status", `{status: {conditions: [{type: "a b"}]}}`, "status.conditions[0].type"},
		{"pods", pod, "ephemeralcontainers", ephemeral("restartPolicy: Always"), "restartPolicy: Forbidden"},
		{"pods", pod, "ephemeralcontainers", ephemeral("volumeMounts: [{name: v, mountPath: /v, subPath: a}]"), "subPath: Forbidden"},
		{"pods", pod, "resize", podPlus("", "resources: {limits: {cpu: 2}}"), ""},
		{"pods", pod, "resize", podPlus("", "resources: {limits: {cpu: 1}}, resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]"), "only cpu and memory"},
		{"namespaces", `{metadata: {name: a}}`, "status", `{status: {phase: Terminating}}`, "may only be 'Active'"},
		{"nodes", `{}`, "status", `{status: {addresses: [{address: a}, {address: a}]}}`, "status.addresses[1]: Duplicate value"},
	} {
		t.Run(fmt.Sprint(test.part, test.body), func(t *testing.T) {
			k := find(t, test.resource)
			wantError(t, k.Subresources[test.part].Update(create(t, k, test.stored), parse(t, k, test.body)), test.want)
		})
	}
}

func TestAnUnknownFormatGetsAWarning(t *testing.T) {
	k := find(t, "customresourcedefinitions.apiextensions.k8s.io")
	d := parse(t, k, `{spec: {versions: [{schema: {openAPIV3Schema: {properties: {
		a: {type: string, format: date-time}, b: {items: {type: string, format: time-date}}}}}}]}}`)
	sameProblems(t, k.Warnings(d), `unrecognized format "time-date"`)
}
