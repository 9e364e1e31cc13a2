package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/sites/routing"
)

const nginxPrefix = "nginx.ingress.kubernetes.io/"

// The reasons of problems.
const (
	AnnotationIgnored = "AnnotationIgnored"
	RoutesClosed      = "RoutesClosed"
	SecretIgnored     = "SecretIgnored"
	HostTaken         = "HostTaken"
	PathNotServed     = "PathNotServed"
	AddressRefused    = "AddressRefused"
)

// Problem is a part of an Ingress that is not served as it is written.
type Problem struct {
	Reason string
	Cause  string
	// Next is the next step. It is empty if the cause already says what to do.
	Next string
	// Rival is set if the cause mentions the object that has won a host or a path.
	Rival problem.Rival
}

// IsWarning reports whether the Ingress still answers its requests despite the problem.
func (p Problem) IsWarning() bool {
	return p.Reason == AnnotationIgnored || p.Reason == SecretIgnored
}

// Message returns the message of the problem's Event.
func (p Problem) Message() string {
	if p.Next == "" {
		return p.Cause
	}
	return p.Cause + ": " + p.Next
}

var (
	// controllerDomains are the domains of annotations that are meant for an ingress controller. They match as suffixes.
	controllerDomains = []string{"ingress.kubernetes.io", "nginx.org", "nginx.com", "haproxy.org", "haproxy-ingress.github.io", "konghq.com", "holt.dev"}
	// readElsewhere are Holt's annotations that change no rule.
	readElsewhere = []string{ShareAnnotation, guardedAnnotation, "holt.dev/acme", "holt.dev/acme-retry", "holt.dev/certificates"}
	// accessWords occur in the names of annotations that can restrict access.
	accessWords = []string{"auth", "jwt", "whitelist", "allowlist", "allow-list", "blacklist", "deny", "source-range", "inbound-cidrs",
		"snippet", "modsecurity", "owasp", "waf", "middlewares", "tls.options", "plugins", "security-groups", "use-private-ip"}
	// harmlessWords mark annotations that contain one of the accessWords, but that can be ignored without letting anyone
	// in.
	harmlessWords = []string{"auth-cache-", "auth-keepalive", "auth-always-set-cookie", "auth-tls-error-page", "limit-", "modsecurity-transaction-id"}
	// irrelevantAnnotations tune buffers and pools that Holt does not have.
	irrelevantAnnotations = []string{"proxy-buffering", "proxy-buffer-size", "proxy-buffers-number", "proxy-busy-buffers-size",
		"proxy-max-temp-file-size", "client-body-buffer-size", "proxy-http-version", "service-upstream", "affinity-mode",
		"session-cookie-change-on-failure", "proxy-ssl-server-name"}
)

// annotations reads one Ingress's annotations, and remembers which it has read. Names without a prefix are ingress-nginx's.
type annotations struct {
	values   map[string]string
	groups   map[string]bool // the named groups of the Ingress's paths
	read     []string
	problems []Problem
	closed   bool
}

func newAnnotations(in *networkingv1.Ingress) annotations {
	a := annotations{values: in.Annotations, groups: map[string]bool{}}
	for _, rule := range in.Spec.Rules {
		for i := 0; rule.HTTP != nil && i < len(rule.HTTP.Paths); i++ {
			addGroups(a.groups, rule.HTTP.Paths[i].Path)
		}
	}
	return a
}

func fullName(name string) string {
	if strings.Contains(name, "/") {
		return name
	}
	return nginxPrefix + name
}

func (a *annotations) text(name string) string {
	if len(a.values) == 0 {
		return ""
	}
	value, ok := a.values[fullName(name)]
	if ok {
		a.read = append(a.read, fullName(name))
	}
	return strings.TrimSpace(value)
}

// template reads a text with variables.
func (a *annotations) template(name string) routing.Template {
	t := routing.Template(a.text(name))
	if unknown := t.Unknown(a.groups); unknown != "" {
		a.problems = append(a.problems, Problem{
			Reason: AnnotationIgnored,
			Cause:  fmt.Sprintf("the variable %.80s in the annotation %s is not expanded", unknown, fullName(name)),
			Next:   "Holt does not support this variable, so use another one",
		})
	}
	return t
}

// boolean returns an annotation's value, or fallback if it is missing or invalid. An invalid one is reported as ignored.
func (a *annotations) boolean(name string, fallback bool) bool {
	value, err := strconv.ParseBool(cmp.Or(a.text(name), strconv.FormatBool(fallback)))
	if err != nil {
		a.ignore(name, `use "true" or "false"`)
		return fallback
	}
	return value
}

// number returns an annotation's value, or fallback if it is missing or invalid. An invalid one is reported as ignored.
func (a *annotations) number(name string, fallback, minimum, maximum int) int {
	text := a.text(name)
	if text == "" {
		return fallback
	}
	value, err := strconv.Atoi(text)
	if err != nil || value < minimum || value > maximum {
		a.ignore(name, fmt.Sprintf("use a number from %d to %d", minimum, maximum))
		return fallback
	}
	return value
}

func (a *annotations) seconds(name string, fallback int) time.Duration {
	return time.Duration(a.number(name, fallback, 0, 1<<31-1)) * time.Second
}

// size reads bytes as nginx does: 512, 8k, 50m, 1g. An invalid value is reported as ignored, and counts as 0.
func (a *annotations) size(name string) int64 {
	text := strings.ToLower(cmp.Or(a.text(name), "0"))
	shift := 0
	if i := strings.IndexByte("kmg", text[len(text)-1]); i >= 0 {
		text = text[:len(text)-1]
		shift = 10 * (i + 1)
	}
	value, err := strconv.ParseUint(text, 10, 63-shift)
	if err != nil {
		a.ignore(name, "use a size such as 50m")
		return 0
	}
	return int64(value) << shift
}

// ignore reports that an annotation has no effect.
func (a *annotations) ignore(name, advice string) {
	a.problems = append(a.problems, Problem{Reason: AnnotationIgnored, Cause: "the annotation " + fullName(name) + " is ignored", Next: advice})
}

// closeRoutes makes all of the Ingress's routes return 503, and reports the annotation that caused it.
func (a *annotations) closeRoutes(name, advice string) {
	a.closed = true
	a.problems = append(a.problems, Problem{
		Reason: RoutesClosed,
		Cause:  fmt.Sprintf("all paths return 503, because Holt cannot apply the annotation %s, which may restrict access", fullName(name)),
		Next:   advice,
	})
}

// reportUnread reports the annotations that are meant for an ingress controller but that nothing has read. If such an
// annotation might restrict access, it closes the routes.
func (a *annotations) reportUnread() {
	for _, key := range slices.Sorted(maps.Keys(a.values)) {
		domain, name, _ := strings.Cut(key, "/")
		has := func(word string) bool { return strings.Contains(strings.ToLower(name), word) }
		value := strings.TrimSpace(a.values[key])
		enabled := value != "" && value != "false"
		mayRestrict := slices.ContainsFunc(accessWords, has) && !slices.ContainsFunc(harmlessWords, has)
		switch {
		case name == "", slices.Contains(a.read, key), slices.Contains(irrelevantAnnotations, name), slices.Contains(readElsewhere, key):
		case !slices.ContainsFunc(controllerDomains, func(d string) bool { return strings.HasSuffix(domain, d) }):
		case enabled && mayRestrict, keepsPrivate(name, value):
			a.closeRoutes(key, "Holt does not support it, so replace or remove it")
		default:
			a.ignore(key, "Holt does not support it")
		}
	}
}

// keepsPrivate reports whether another controller's annotation keeps an Ingress off that controller's public listeners.
func keepsPrivate(name, value string) bool {
	switch name {
	case "scheme": // of an AWS load balancer
		return value == "internal"
	case "router.entrypoints": // of Traefik
		isPublic := func(entryPoint string) bool {
			return slices.Contains([]string{"web", "websecure", "http", "https"}, entryPoint)
		}
		return value != "" && !slices.ContainsFunc(list(value), isPublic)
	}
	return false
}
