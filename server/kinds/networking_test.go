package kinds_test

import (
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
)

const notSubdomain = `a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')`

func TestIngresses(t *testing.T) {
	const name = "ingresses.networking.k8s.io"
	path := func(fields string) string {
		return `{spec: {rules: [{host: a.example, http: {paths: [{` + fields + `}]}}]}}`
	}
	const web = `backend: {service: {name: web, port: {number: 80}}}`
	judge(t, []judged{
		{"ingress", name, path(`path: /a, pathType: Prefix, ` + web), nil},
		{"specific", name, path(`pathType: ImplementationSpecific, ` + web), nil},
		{"default", name, `{spec: {ingressClassName: nginx, defaultBackend: {resource: {apiGroup: a.example, kind: Bucket, name: b}}, tls: [{hosts: ["*.example"], secretName: s}]}}`, nil},
		{"empty", name, `{spec: {}}`, []string{"spec: Invalid value: null: either `defaultBackend` or `rules` must be specified"}},
		{"no type", name, path(`path: /, ` + web), []string{"spec.rules[0].http.paths[0].pathType: Required value: pathType must be specified"}},
		{"odd type", name, path(`path: /, pathType: Regex, ` + web),
			[]string{`spec.rules[0].http.paths[0].pathType: Unsupported value: "Regex": supported values: "Exact", "ImplementationSpecific", "Prefix"`}},
		{"odd path", name, path(`path: a//b/%2f/.., pathType: Exact, ` + web),
			[]string{`spec.rules[0].http.paths[0].path: Invalid value: "a//b/%2f/..": must be an absolute path`,
				`spec.rules[0].http.paths[0].path: Invalid value: "a//b/%2f/..": must not contain '//'`,
				`spec.rules[0].http.paths[0].path: Invalid value: "a//b/%2f/..": must not contain '%2f'`,
				`spec.rules[0].http.paths[0].path: Invalid value: "a//b/%2f/..": cannot end with '/..'`}},
		{"backends", name, `{spec: {defaultBackend: {service: {name: UP, port: {name: a, number: 1}}, resource: {kind: a, name: b}}, rules: [{http: {paths: []}}, {http: {paths: [{path: /, pathType: Exact, backend: {service: {port: {}}}}, {path: /, pathType: Exact, backend: {}}, {path: /, pathType: Exact, backend: {service: {name: a, port: {name: a, number: 2}}}}]}}]}}`,
			[]string{`spec.defaultBackend: Invalid value: "": cannot set both resource and service backends`,
				"spec.rules[0].http.paths: Required value",
				"spec.rules[1].http.paths[0].backend.service.name: Required value",
				"spec.rules[1].http.paths[0].backend: Required value: port name or number is required",
				`spec.rules[1].http.paths[1].backend: Invalid value: "": resource or service backend is required`,
				`spec.rules[1].http.paths[2].backend: Invalid value: "": cannot set both port name & port number`}},
		{"hosts", name, `{spec: {rules: [{host: 10.0.0.1}, {host: "a.*.example"}], ingressClassName: "A_B"}}`,
			[]string{`spec.rules[0].host: Invalid value: "10.0.0.1": must be a DNS name, not an IP address`,
				`spec.rules[1].host: Invalid value: "a.*.example": a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and end with an alphanumeric character (e.g. '*.example.com', regex used for validation is '\*\.[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')`,
				`spec.ingressClassName: Invalid value: "A_B": ` + notSubdomain}},
		{"two classes", name, `{metadata: {annotations: {kubernetes.io/ingress.class: a}}, spec: {ingressClassName: b, rules: [{}]}}`,
			[]string{"annotations.kubernetes.io/ingress.class: Invalid value: \"a\": must match `ingressClassName` when both are specified"}},
	})
	show(t, []shown{
		{"ingress", name, `{metadata: {` + born + `}, spec: {ingressClassName: web, tls: [{}], rules: [{host: a}, {host: b}, {host: c}, {host: d}]}, status: {loadBalancer: {ingress: [{ip: 1.2.3.4}, {hostname: h}]}}}`,
			[]any{"web", "a,b,c + 1 more...", "1.2.3.4,h", "80, 443", "5m"}},
		{"any host", name, `{spec: {}}`, []any{"<none>", "*", "", "80", "<unknown>"}},
	})
	k := find(t, name)
	obj := k.New().(*networkingv1.Ingress)
	body := &networkingv1.Ingress{Status: networkingv1.IngressStatus{LoadBalancer: networkingv1.IngressLoadBalancerStatus{
		Ingress: []networkingv1.IngressLoadBalancerIngress{{IP: "x"}, {Hostname: "1.2.3.4"}}}}}
	var got []string
	for _, err := range k.Subresources["status"].Update(obj, body) {
		got = append(got, err.Error())
	}
	sameProblems(t, got, `status.loadBalancer.ingress[0].ip: Invalid value: "x": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)`,
		`status.loadBalancer.ingress[1].hostname: Invalid value: "1.2.3.4": must be a DNS name, not an IP address`)
}

func TestIngressClasses(t *testing.T) {
	const name = "ingressclasses.networking.k8s.io"
	judge(t, []judged{
		{"class", name, `{spec: {controller: example.com/a, parameters: {kind: A, name: a}}}`, nil},
		{"namespaced", name, `{spec: {controller: example.com/a, parameters: {apiGroup: a.example, kind: A, name: a, scope: Namespace, namespace: b}}}`, nil},
		{"parameters", name, `{spec: {controller: a, parameters: {kind: a/b, scope: Namespace}}}`,
			[]string{`spec.controller: Invalid value: "a": must be a domain-prefixed path (such as "acme.io/foo")`,
				`spec.parameters.kind: Invalid value: "a/b": may not contain '/'`, "spec.parameters.name: Required value",
				"spec.parameters.namespace: Required value: `parameters.scope` is set to 'Namespace'"}},
		{"scopes", name, `{spec: {controller: a.b/c, parameters: {kind: a, name: b, namespace: c}}}`,
			[]string{"spec.parameters.namespace: Forbidden: `parameters.scope` is set to 'Cluster'"}},
		{"long", name, `{spec: {controller: a.b/` + strings.Repeat("x", 250) + `, parameters: {kind: a, name: b, scope: All}}}`,
			[]string{"spec.controller: Too long: may not be more than 250 bytes",
				`spec.parameters.scope: Unsupported value: "All": supported values: "Cluster", "Namespace"`}},
	})
	judgeChanges(t, []changed{
		{"controller", name, `{spec: {controller: a.b/c}}`, `{spec: {controller: a.b/d}}`,
			[]string{`spec.controller: Invalid value: "a.b/d": field is immutable`}},
	})
	show(t, []shown{
		{"class", name, `{metadata: {name: web, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}, spec: {controller: a.b/c, parameters: {apiGroup: g, kind: K, name: p}}}`,
			[]any{"web (default)", "a.b/c", "K.g/p", "<unknown>"}},
	})
}

func TestNetworkPolicies(t *testing.T) {
	const name = "networkpolicies.networking.k8s.io"
	judge(t, []judged{
		{"all closed", name, `{spec: {}}`, nil},
		{"policy", name, `{spec: {podSelector: {matchLabels: {a: b}}, ingress: [{ports: [{port: 80, endPort: 90}, {port: web}], from: [{podSelector: {}, namespaceSelector: {}}]}], egress: [{to: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}]}]}}`, nil},
		{"long forms of addresses", name, `{spec: {egress: [{to: [{ipBlock: {cidr: "2001:DB8:0:0::/32", except: ["2001:db8:0:1::/64"]}}]}]}}`, nil},
		{"address of a host", name, `{spec: {egress: [{to: [{ipBlock: {cidr: 10.0.0.1/8}}]}]}}`,
			[]string{`spec.egress[0].to[0].ipBlock.cidr: Invalid value: "10.0.0.1/8": must not have bits set beyond the prefix length`}},
		{"ports", name, `{spec: {ingress: [{ports: [{protocol: ICMP}, {endPort: 1}, {port: 80, endPort: 70}, {port: web, endPort: 90}, {port: 0}, {port: NO_}]}]}}`,
			[]string{`spec.ingress[0].ports[0].protocol: Unsupported value: "ICMP": supported values: "TCP", "UDP", "SCTP"`,
				"spec.ingress[0].ports[1].endPort: Invalid value: 1: may not be specified when `port` is not specified",
				"spec.ingress[0].ports[2].endPort: Invalid value: 70: must be greater than or equal to `port`",
				"spec.ingress[0].ports[3].endPort: Invalid value: 90: may not be specified when `port` is non-numeric",
				"spec.ingress[0].ports[4].port: Invalid value: 0: must be between 1 and 65535, inclusive",
				`spec.ingress[0].ports[5].port: Invalid value: "NO_": must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)`,
				`spec.ingress[0].ports[5].port: Invalid value: "NO_": must contain at least one letter (a-z)`}},
		{"peers", name, `{spec: {ingress: [{from: [{}, {ipBlock: {cidr: 10.0.0.0/24, except: [10.0.1.0/25, 10.0.0.0/24]}, podSelector: {}}]}], egress: [{to: [{ipBlock: {}}]}], policyTypes: [Ingress, Both]}}`,
			[]string{"spec.ingress[0].from[0]: Required value: must specify a peer",
				"spec.ingress[0].from[1].ipBlock.except[0]: Invalid value: \"10.0.1.0/25\": must be a strict subset of `cidr`",
				"spec.ingress[0].from[1].ipBlock.except[1]: Invalid value: \"10.0.0.0/24\": must be a strict subset of `cidr`",
				"spec.ingress[0].from[1]: Forbidden: may not specify both ipBlock and another peer",
				"spec.egress[0].to[0].ipBlock.cidr: Required value",
				`spec.policyTypes[1]: Unsupported value: "Both": supported values: "Ingress", "Egress"`}},
		{"odd block", name, `{spec: {ingress: [{from: [{ipBlock: {cidr: 10.0.0.1}}]}], policyTypes: [Ingress, Egress, Ingress]}}`,
			[]string{`spec.ingress[0].from[0].ipBlock.cidr: Invalid value: "10.0.0.1": must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)`,
				`spec.policyTypes: Invalid value: ["Ingress","Egress","Ingress"]: may not specify more than two policyTypes`}},
	})
	show(t, []shown{{"policy", name, `{spec: {podSelector: {matchLabels: {a: b}}}}`, []any{"a=b", "<unknown>"}}})
}

func TestAddressesAndRanges(t *testing.T) {
	const (
		ips   = "ipaddresses.networking.k8s.io"
		cidrs = "servicecidrs.networking.k8s.io"
	)
	judge(t, []judged{
		{"address", ips, `{metadata: {name: 10.0.0.1}, spec: {parentRef: {resource: services, namespace: a, name: b}}}`, nil},
		{"orphan", ips, `{spec: {}}`, []string{"spec.parentRef: Required value"}},
		{"parent", ips, `{spec: {parentRef: {group: A, namespace: a/b}}}`,
			[]string{`spec.parentRef.group: Invalid value: "A": ` + notSubdomain, "spec.parentRef.resource: Required value",
				"spec.parentRef.name: Required value", `spec.parentRef.namespace: Invalid value: "a/b": may not contain '/'`}},
		{"range", cidrs, `{spec: {cidrs: [10.0.0.0/8, "fd00::/64"]}}`, nil},
		{"no range", cidrs, `{spec: {}}`, []string{"spec.cidrs: Required value: at least one CIDR required"}},
		{"three ranges", cidrs, `{spec: {cidrs: [a, b, c]}}`, []string{`spec.cidrs: Invalid value: ["a","b","c"]: may only hold up to 2 values`}},
		{"twice", cidrs, `{spec: {cidrs: [10.0.0.0/8, 11.0.0.0/8]}}`,
			[]string{`spec.cidrs: Invalid value: ["10.0.0.0/8","11.0.0.0/8"]: may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64`}},
	})
	judgeChanges(t, []changed{
		{"parent", ips, `{spec: {parentRef: {resource: services, name: b}}}`, `{spec: {parentRef: {resource: services, name: c}}}`,
			[]string{`spec.parentRef: Invalid value: {"resource":"services","name":"c"}: field is immutable`}},
		{"another family", cidrs, `{spec: {cidrs: [10.0.0.0/8]}}`, `{spec: {cidrs: [10.0.0.0/8, "fd00::/64"]}}`, nil},
		{"another range", cidrs, `{spec: {cidrs: [10.0.0.0/8]}}`, `{spec: {cidrs: [11.0.0.0/8]}}`, []string{`spec.cidrs[0]: Invalid value: "11.0.0.0/8": field is immutable`}},
		{"one less", cidrs, `{spec: {cidrs: [10.0.0.0/8, "fd00::/64"]}}`, `{spec: {cidrs: [10.0.0.0/8]}}`, []string{`spec.cidrs: Invalid value: ["10.0.0.0/8"]: field is immutable`}},
	})
	show(t, []shown{
		{"address", ips, `{spec: {parentRef: {group: G, resource: rs, namespace: a, name: b}}}`, []any{"rs.g/a/b"}},
		{"free address", ips, `{spec: {}}`, []any{"<none>"}},
		{"range", cidrs, `{spec: {cidrs: [a, b]}}`, []any{"a,b", "<unknown>"}},
	})
	valid := find(t, ips).ValidateName
	for text, messages := range map[string]int{"10.0.0.1": 0, "fe80::1": 0, "010.0.0.1": 1, "FE80::1": 1, "a": 1} {
		if got := valid(text, false); len(got) != messages {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestDisruptionBudgets(t *testing.T) {
	const name = "poddisruptionbudgets.policy"
	judge(t, []judged{
		{"budget", name, `{spec: {minAvailable: 50%, selector: {matchLabels: {a: b}}, unhealthyPodEvictionPolicy: AlwaysAllow}}`, nil},
		{"wrong", name, `{spec: {minAvailable: 101%, maxUnavailable: -1, selector: {matchLabels: {a: "!"}}, unhealthyPodEvictionPolicy: Never}}`,
			[]string{`spec: Invalid value: {"minAvailable":"101%","selector":{"matchLabels":{"a":"!"}},"maxUnavailable":-1,"unhealthyPodEvictionPolicy":"Never"}: minAvailable and maxUnavailable cannot be both set`,
				`spec.minAvailable: Invalid value: "101%": must not be greater than 100%`,
				"spec.maxUnavailable: Invalid value: -1: must be greater than or equal to 0",
				`spec.selector.matchLabels: Invalid value: "!": a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')`,
				`spec.unhealthyPodEvictionPolicy: Unsupported value: "Never": supported values: "AlwaysAllow", "IfHealthyBudget"`}},
	})
	show(t, []shown{{"budget", name, `{spec: {maxUnavailable: 1}, status: {disruptionsAllowed: 2}}`, []any{"N/A", "1", int64(2), "<unknown>"}}})
	k := find(t, name)
	if errs := k.ValidateName("My_budget", false); len(errs) > 0 {
		t.Error(errs)
	}
	errs := k.Subresources["status"].Update(k.New(), &policyv1.PodDisruptionBudget{Status: policyv1.PodDisruptionBudgetStatus{ExpectedPods: -1}})
	if len(errs) != 1 || errs[0].Field != "status.expectedPods" {
		t.Error(errs)
	}
}
