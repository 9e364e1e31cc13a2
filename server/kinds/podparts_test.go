package kinds_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// runningPod is a pod as it is stored.
const runningPod = `{metadata: {name: p, generation: 1}, spec: {nodeName: node-1, restartPolicy: Never,
  containers: [{name: main, image: i, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m}}}],
  ephemeralContainers: [{name: debug, image: i}]}}`

func TestPartsOfAPodThatRuns(t *testing.T) {
	k := find(t, "pods")
	main := func(resources string) string {
		return `{spec: {containers: [{name: main, resources: {` + resources + `}}]}}`
	}
	for _, test := range []struct{ name, part, body, want string }{
		{"one more", "ephemeralcontainers", `{spec: {ephemeralContainers: [{name: debug, image: i}, {name: again, image: i}]}}`, ""},
		{"one less", "ephemeralcontainers", `{}`,
			`spec.ephemeralContainers: Forbidden: existing ephemeral containers "debug" may not be removed`},
		{"another", "ephemeralcontainers", `{spec: {ephemeralContainers: [{name: debug, image: other}]}}`,
			`spec.ephemeralContainers: Forbidden: existing ephemeral containers "debug" may not be changed`},
		{"more", "resize", main(`requests: {cpu: 150m, memory: 64Mi}, limits: {cpu: 300m, memory: 1Gi}`), ""},
		{"fewer", "resize", main(`requests: {cpu: 100m, memory: 64Mi}`),
			`spec.containers[0].resources.limits: Forbidden: resource limits cannot be removed`},
		{"others", "resize", main(`requests: {cpu: 100m, memory: 64Mi, ephemeral-storage: 1Gi}, limits: {cpu: 200m}`),
			`spec.containers[0].resources.requests: Forbidden: only cpu and memory resources are mutable`},
		{"another class", "resize", main(`requests: {cpu: 200m, memory: 64Mi}, limits: {cpu: 200m, memory: 64Mi}`),
			`spec: Invalid value: "Guaranteed": Pod QOS Class may not change as a result of resizing`},
		{"too much", "resize", main(`requests: {cpu: 300m, memory: 64Mi}, limits: {cpu: 200m}`), `must be less than or equal to cpu limit`},
		{"the pod itself", "resize", `{spec: {resources: {requests: {cpu: 200m, memory: 64Mi}, limits: {cpu: "1"}}, containers: [{name: main, resources: {
			requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m}}}]}}`, ""},
		{"the pod's huge pages", "resize", `{spec: {resources: {limits: {hugepages-2Mi: 4Mi}}, containers: [{name: main, resources: {
			requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m}}}]}}`, `spec.resources.limits: Forbidden: only cpu and memory resources are mutable`},
		{"no container", "resize", `{}`, `spec.containers: Forbidden: pod resize may not add or remove containers`},
	} {
		p := parse(t, k, runningPod).(*corev1.Pod)
		k.Default(p)
		var got []string
		for _, err := range k.Subresources[test.part].Update(p, parse(t, k, test.body)) {
			got = append(got, err.Error())
		}
		if all := strings.Join(got, "; "); (all == "") != (test.want == "") || !strings.Contains(all, test.want) {
			t.Errorf("%s: %q", test.name, all)
		}
		if test.want == "" && p.Generation != 2 || p.Spec.NodeName != "node-1" || p.Spec.Containers[0].Image != "i" {
			t.Errorf("%s: %+v", test.name, p)
		}
	}
}

func TestResizesThatAreRejected(t *testing.T) {
	k := find(t, "pods")
	const (
		two     = `spec: {containers: [{name: a, image: i}, {name: b, image: i}]}`
		renamed = "Forbidden: containers may not be renamed or reordered on resize"
	)
	withInit := func(cpu, more string) string {
		return `{spec: {containers: [{name: a, image: i}], initContainers: [{name: b, image: i, resources: {requests: {cpu: ` + cpu + `}},
			resizePolicy: [{resourceName: cpu, restartPolicy: RestartContainer}]` + more + `}]}}`
	}
	for _, test := range []struct{ name, pod, body, want string }{
		{"reordered", "{" + two + "}", `{spec: {containers: [{name: b}, {name: a}]}}`,
			"spec.containers[0].name: " + renamed + ", spec.containers[1].name: " + renamed},
		{"static", `{metadata: {annotations: {kubernetes.io/config.mirror: x}}, ` + two + "}", "{" + two + "}", "static pods cannot be resized"},
		{"an init container that restarts", withInit("1", ""), withInit("2", ""), "spec.initContainers[0]: Forbidden: non-sidecar init containers"},
		{"a sidecar that restarts", withInit("1", ", restartPolicy: Always"), withInit("2", ", restartPolicy: Always"), ""},
	} {
		p := parse(t, k, test.pod)
		k.Default(p)
		got := ""
		if errs := k.Subresources["resize"].Update(p, parse(t, k, test.body)); len(errs) > 0 {
			got = errs.ToAggregate().Error()
		}
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestWhatHasEndedRunsAgainByRule(t *testing.T) {
	k := find(t, "pods")
	for _, test := range []struct {
		container string
		code      string
		refused   bool
	}{
		{`{name: main}`, "42", true},
		{`{name: main, restartPolicy: OnFailure}`, "42", false},
		{`{name: main, restartPolicy: OnFailure}`, "0", true},
		{`{name: main, restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}`, "42", false},
		{`{name: main, restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}`, "1", true},
		{`{name: main, restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: NotIn, values: [42]}}]}`, "1", false},
	} {
		stored := parse(t, k, `{spec: {restartPolicy: Never, containers: [`+test.container+`]},
		  status: {containerStatuses: [{name: main, state: {terminated: {exitCode: `+test.code+`}}}]}}`)
		errs := k.Subresources["status"].Update(stored, parse(t, k, `{status: {containerStatuses: [{name: main, state: {running: {}}}]}}`))
		if (len(errs) > 0) != test.refused {
			t.Errorf("%s, %s: %v", test.container, test.code, errs)
		}
	}
}
