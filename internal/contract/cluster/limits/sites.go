package limits

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/nginxconf"
)

const (
	ingresses   = "ingresses.networking.k8s.io"
	gateways    = "custom:gateways.gateway.networking.k8s.io"
	httpRoutes  = "custom:httproutes.gateway.networking.k8s.io"
	grpcRoutes  = "custom:grpcroutes.gateway.networking.k8s.io"
	tlsRoutes   = "custom:tlsroutes.gateway.networking.k8s.io"
	grants      = "custom:referencegrants.gateway.networking.k8s.io"
	tlsPolicies = "custom:backendtlspolicies.gateway.networking.k8s.io"

	nginxPrefix = "nginx.ingress.kubernetes.io/"

	// routeBytes of settings take about as much memory as a route. Each value or line of the settings adds valueBytes.
	routeBytes = 1024
	valueBytes = 32
	// anyListener is the weight of a parent without a sectionName, which may attach a route to all listeners.
	anyListener = 4
)

// Sites are the limits of Ingresses and the Gateway API. They count objects of every class, because a class can change.
var Sites = []*Limit{
	{Name: "site-routes", Default: 20_000, Resources: []string{ingresses, httpRoutes, grpcRoutes, tlsRoutes, grants},
		Count:  either(ingressRoutes, gatewayRoutes),
		Advice: "reduce the number of hosts, aliases, paths or parentRefs; set sectionName on each parentRef; or shorten the annotations"},
	{Name: "site-patterns", Default: 200_000, Resources: []string{ingresses, httpRoutes, grpcRoutes},
		Count:  either(ingressPatterns, gatewayPatterns),
		Advice: "use prefixes instead of regular expressions, and \"+\" instead of counted repetitions such as \"{1,255}\""},
	{Name: "site-certificates", Default: 5000, Resources: []string{ingresses, gateways},
		Count:  either(func(in *networkingv1.Ingress) int { return len(in.Spec.TLS) }, gatewayCertificates),
		Advice: "put several hosts into one certificate"},
	{Name: "site-key-bytes", Default: 32 << 20, Resources: []string{"secrets", "configmaps"}, Count: siteKeyBytes,
		Advice: "delete or shrink the Secrets and ConfigMaps that have the keys " + strings.Join(siteKeys, ", ")},
	{Name: "gateway-listeners", Default: 1000, Resources: []string{gateways},
		Count:  either(nil, func(spec any) int { return len(items(spec, "listeners")) }),
		Advice: "merge listeners by using a wildcard hostname"},
	{Name: "gateway-ports", Default: 100, Resources: []string{gateways}, Count: either(nil, gatewayPorts),
		Advice: "use ports 80 and 443 for the Gateways"},
	{Name: "gateway-ca-lists", Default: 256, Resources: []string{gateways, tlsPolicies}, Count: either(nil, authorityLists),
		Advice: "give one BackendTLSPolicy several targetRefs, or use fewer listeners that request client certificates"},
}

// either counts an Ingress, or the spec of a custom object.
func either(ingress func(*networkingv1.Ingress) int, custom func(spec any) int) func(any) int64 {
	return func(obj any) int64 {
		if o, ok := obj.(interface{ Content() map[string]any }); ok {
			return int64(custom(o.Content()["spec"]))
		}
		return of(ingress)(obj)
	}
}

func paths(r *networkingv1.IngressRule) []networkingv1.HTTPIngressPath {
	if r.HTTP == nil {
		return nil
	}
	return r.HTTP.Paths
}

// ingressRoutes counts the paths of each host and alias. A node compiles the annotations for each path, and lists up to 64
// Secrets for each host.
func ingressRoutes(in *networkingv1.Ingress) int {
	settings := 0
	for key, value := range in.Annotations {
		setsHeaders := strings.HasPrefix(key, "holt.dev/") && strings.HasSuffix(key, "-headers")
		if strings.HasPrefix(key, nginxPrefix) || setsHeaders {
			settings += len(value) + valueBytes*strings.Count(value, "\n")
		}
	}
	aliases := aliasCount(in)
	routes := oneIf(in.Spec.DefaultBackend != nil)
	hosts := map[string]bool{}
	for _, r := range in.Spec.Rules {
		hosts[r.Host] = true
		routes += max(1, sum(paths(&r), func(p *networkingv1.HTTPIngressPath) int { return 1 + (len(p.Path)+settings)/routeBytes }))
		if r.Host == in.Spec.Rules[0].Host {
			routes += aliases * max(1, len(paths(&r)))
		}
	}
	_, locations := snippetSize(in, "server-snippet")
	routes += locations * hostCount(in)
	routed := len(hosts)
	for _, entry := range in.Spec.TLS {
		for _, host := range entry.Hosts {
			hosts[host] = true
		}
	}
	tlsOnlyHosts := len(hosts) - routed
	secretCostPerHost := min(len(in.Spec.TLS), 64) / 8
	return max(1, routes+tlsOnlyHosts+(len(hosts)+aliases)*secretCostPerHost)
}

func ingressPatterns(in *networkingv1.Ingress) int {
	regex := in.Annotations[nginxPrefix+"use-regex"]
	usesRegex := regex != "" && regex != "false"
	patterns := usesRegex || in.Annotations[nginxPrefix+"rewrite-target"] != ""
	canary := PatternSize(in.Annotations[nginxPrefix+"canary-by-header-pattern"])
	own, _ := snippetSize(in, "configuration-snippet")
	server, _ := snippetSize(in, "server-snippet")
	inPaths := sum(in.Spec.Rules, func(r *networkingv1.IngressRule) int {
		return sum(paths(r), func(p *networkingv1.HTTPIngressPath) int {
			// Another Ingress of the host can make nodes compile the path, to find the access rules of a request.
			mayBeCompiled := patterns || LooksLikePattern(p.Path)
			return canary + oneIf(mayBeCompiled)*PatternSize(p.Path)
		})
	})
	return own + server*hostCount(in) + max(canary, inPaths)
}

// RegexOperators are the special characters of a regular expression, apart from the dot, which is also common in plain paths.
const RegexOperators = `\+*?()|[]{}^$`

// LooksLikePattern reports whether a path has one of the RegexOperators.
func LooksLikePattern(path string) bool { return strings.ContainsAny(path, RegexOperators) }

func aliasCount(in *networkingv1.Ingress) int {
	aliases := strings.ReplaceAll(in.Annotations[nginxPrefix+"server-alias"], ",", " ")
	return min(len(strings.Fields(aliases)), 100)
}

// hostCount bounds the hosts that get the locations of an Ingress's server-snippet.
func hostCount(in *networkingv1.Ingress) int {
	hosts := map[string]bool{}
	for _, r := range in.Spec.Rules {
		hosts[r.Host] = true
	}
	count := len(hosts) + aliasCount(in)
	if in.Annotations[nginxPrefix+"from-to-www-redirect"] != "" {
		count *= 2
	}
	return count + oneIf(in.Spec.DefaultBackend != nil)
}

// snippetSize counts nothing for a snippet that cannot be parsed, because nodes do not serve its routes.
func snippetSize(in *networkingv1.Ingress, annotation string) (patterns, locations int) {
	directives, _ := nginxconf.Parse(strings.TrimSpace(in.Annotations[nginxPrefix+annotation]))
	nginxconf.Walk(directives, func(d nginxconf.Directive) {
		if pattern, ok := d.Pattern(); ok {
			patterns += PatternSize(pattern)
		}
		locations += oneIf(d.Name == "location")
	})
	return patterns, locations
}

// IsPasswordHash reports whether a Secret's value is one user's hash, which sites can use by auth-secret-type: auth-map.
func IsPasswordHash(value []byte) bool {
	const longest = 64 // bcrypt has 60 characters
	return len(value) <= longest && passwordHash.Match(value)
}

var passwordHash = regexp.MustCompile(`^(\$2[abxy]\$|\$apr1\$|\{SHA\})[!-~]+\s*$`)

// field returns a value of a custom object, or nil.
func field(v any, path ...string) any {
	for _, name := range path {
		m, _ := v.(map[string]any)
		v = m[name]
	}
	return v
}

func items(v any, path ...string) []any {
	list, _ := field(v, path...).([]any)
	return list
}

// sumOver is sum for the lists of custom objects.
func sumOver(list []any, count func(any) int) int {
	return sum(list, func(v *any) int { return count(*v) })
}

// bytesIn estimates the memory of a value of a custom object.
func bytesIn(v any) (n int) {
	switch v := v.(type) {
	case map[string]any:
		for _, part := range v {
			n += bytesIn(part)
		}
		return n
	case []any:
		return sumOver(v, bytesIn)
	case string:
		return valueBytes + len(v)
	}
	return valueBytes
}

// gatewayRoutes counts each match of a route once for each hostname and parent. A ReferenceGrant counts as one route.
func gatewayRoutes(spec any) int {
	matches := sumOver(items(spec, "rules"), func(rule any) int {
		matchCount := max(1, len(items(rule, "matches")))
		matchBytes := sumOver(items(rule, "matches"), bytesIn)
		sharedBytes := bytesIn(rule) - matchBytes
		return matchCount*(1+sharedBytes/routeBytes) + matchBytes/routeBytes
	})
	parents := sumOver(items(spec, "parentRefs"), func(ref any) int {
		if field(ref, "sectionName") == nil {
			return anyListener
		}
		return 1
	})
	return max(1, matches) * max(1, len(items(spec, "hostnames"))) * max(1, parents)
}

// gatewayPatterns multiplies, because a node compiles a route for each parent.
func gatewayPatterns(spec any) int {
	size := func(match any) int {
		if field(match, "type") != "RegularExpression" {
			return 0
		}
		return sumOver([]any{field(match, "value"), field(match, "service"), field(match, "method")}, func(v any) int {
			text, _ := v.(string)
			return PatternSize(text)
		})
	}
	return max(1, len(items(spec, "parentRefs"))) * sumOver(items(spec, "rules"), func(rule any) int {
		return sumOver(items(rule, "matches"), func(m any) int {
			return sumOver(slices.Concat(items(m, "headers"), items(m, "queryParams"), []any{field(m, "path"), field(m, "method")}), size)
		})
	})
}

func gatewayCertificates(spec any) int {
	return sumOver(items(spec, "listeners"), func(l any) int { return len(items(l, "tls", "certificateRefs")) })
}

// gatewayPorts counts the ports that may need a socket of their own on each node.
func gatewayPorts(spec any) int {
	ports := map[int64]bool{}
	for _, l := range items(spec, "listeners") {
		if port, _ := field(l, "port").(int64); port != 80 && port != 443 {
			ports[port] = true
		}
	}
	return len(ports)
}

// authorityLists counts a BackendTLSPolicy, and the lists of CAs that a Gateway has for its clients.
func authorityLists(spec any) int {
	frontend := field(spec, "tls", "frontend")
	return oneIf(field(spec, "validation") != nil) + oneIf(frontend != nil) + len(items(frontend, "perPort"))
}

// siteKeys are the keys of Secrets and ConfigMaps that nodes get for sites.
var siteKeys = []string{corev1.TLSCertKey, corev1.TLSPrivateKeyKey, "ca.crt", "ca.crl", "auth"}

// siteKeyBytes also counts the objects that no site names yet, because a site can name them at any time.
func siteKeyBytes(obj any) int64 {
	users := 0
	if s, ok := obj.(*corev1.Secret); ok {
		for user, hash := range s.Data {
			users += oneIf(IsPasswordHash(hash)) * (len(user) + len(hash))
		}
	}
	return int64(users + sum(siteKeys, func(key *string) int {
		switch o := obj.(type) {
		case *corev1.Secret:
			return len(o.Data[*key])
		case *corev1.ConfigMap:
			return len(o.Data[*key])
		}
		return 0
	}))
}
