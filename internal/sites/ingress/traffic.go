package ingress

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/sites/routing"
)

// Bodies are buffered in memory. defaultBuffer is the largest body that ingress-nginx accepts by default.
const (
	defaultBuffer = 1 << 20
	maxBuffer     = 16 << 20
)

// readTraffic reads the annotations that change requests and responses.
func (s *site) readTraffic() {
	a := &s.notes
	rule := &s.template
	s.regex = a.boolean("use-regex", false)
	s.redirectTLS = a.boolean("ssl-redirect", true)
	s.appRoot = readPath(a, "app-root")
	if isURL(a.text("rewrite-target")) && httpguts.ValidHeaderFieldValue(a.text("rewrite-target")) {
		s.rewrite = string(a.template("rewrite-target"))
	} else {
		s.rewrite = readPath(a, "rewrite-target")
	}
	rule.HashBy = a.template("upstream-hash-by")
	switch a.text("load-balance") {
	case "":
	case "round_robin":
		s.backend.RoundRobin = true
	default:
		a.ignore("load-balance", "remove it, so that Holt picks the less busy of two pods, or use round_robin")
	}
	s.readRewrites()
	rule.RedirectToHTTPS = a.boolean("force-ssl-redirect", false)
	rule.MaxBodyBytes = a.size("proxy-body-size")
	if a.text("proxy-request-buffering") != "off" {
		rule.BufferBodyBytes = min(max(rule.MaxBodyBytes, defaultBuffer), maxBuffer)
	}
	rule.Timeouts = routing.Timeouts{
		Connect: a.seconds("proxy-connect-timeout", 0),
		Read:    a.seconds("proxy-read-timeout", 0),
		Send:    a.seconds("proxy-send-timeout", 0),
	}
	rule.NoAccessLog = !a.boolean("enable-access-log", true)
	rule.Compress = a.boolean("holt.dev/compress", false)
	rule.Sticky = readSticky(a)
	rule.Retry = readRetry(a)
	rule.ErrorPages = readErrorPages(a, s.ingress.Namespace)
	rule.Filters = routing.Filters{
		Redirect:        readRedirect(a),
		CORS:            readCORS(a),
		RequestHeaders:  readHeaders(a, "holt.dev/request-headers"),
		ResponseHeaders: readHeaders(a, "holt.dev/response-headers"),
	}
	s.readUpstreamHeaders()
	s.readMirror()
	checkExtraHosts(a)
}

// readUpstreamHeaders reads the annotations that set Host and X-Forwarded-Prefix for the backend. A value with variables
// becomes a snippet edit, because filters hold only literal values.
func (s *site) readUpstreamHeaders() {
	a := &s.notes
	rule := &s.template
	host := a.template("upstream-vhost")
	withoutBraces := strings.NewReplacer("{", "", "}", "").Replace(string(host))
	if !httpguts.ValidHostHeader(withoutBraces) {
		a.ignore("upstream-vhost", "use a valid host name")
	} else if strings.ContainsAny(string(host), "${}") {
		s.edits.RequestHeaders = append(s.edits.RequestHeaders, routing.HeaderEdit{Name: "Host", Value: host})
	} else {
		rule.Filters.RewriteHost = string(host)
	}
	if prefix := readPath(a, "x-forwarded-prefix"); strings.Contains(prefix, "$") {
		s.edits.RequestHeaders = append(s.edits.RequestHeaders, routing.HeaderEdit{Name: "X-Forwarded-Prefix", Value: routing.Template(prefix)})
	} else if prefix != "" {
		rule.Filters.RequestHeaders.Set = append(rule.Filters.RequestHeaders.Set, routing.Header{Name: "X-Forwarded-Prefix", Value: prefix})
	}
}

func (s *site) readMirror() {
	target := s.notes.text("mirror-target")
	if target == "" {
		return
	}
	backend, _ := backendOf(strings.TrimSuffix(target, "$request_uri"), s.ingress.Namespace) // nil after an error
	if backend == nil || backend.Endpoints.Namespace != s.ingress.Namespace {
		s.notes.ignore("mirror-target", "use a Service in this namespace, in the form http://NAME.NAMESPACE.svc$request_uri")
		return
	}
	s.template.Filters.Mirrors = []routing.Mirror{{Backend: *backend, Fraction: 1}}
}

// checkExtraHosts reports invalid values of the annotations that aliases and wwwRedirects read.
func checkExtraHosts(a *annotations) {
	a.boolean(wwwAnnotation, false)
	if names := list(a.text(aliasAnnotation)); len(names) > maxAliases {
		a.ignore(aliasAnnotation, "only the first "+strconv.Itoa(maxAliases)+" names are used, so add rules for the others")
	} else if slices.ContainsFunc(names, func(host string) bool { return !isHostName(host) }) {
		a.ignore(aliasAnnotation, "only plain, lowercase host names are used")
	}
}

// readRewrites reads the annotations that ingress-nginx turns into the directives of the same names.
func (s *site) readRewrites() {
	a := &s.notes
	from := a.text("proxy-redirect-from")
	to := a.text("proxy-redirect-to")
	rewrites := []struct{ annotation, directive, args string }{
		{"proxy-redirect-from", "proxy_redirect", strings.TrimSpace(from + " " + to)},
		{"proxy-cookie-path", "proxy_cookie_path", a.text("proxy-cookie-path")},
		{"proxy-cookie-domain", "proxy_cookie_domain", a.text("proxy-cookie-domain")},
	}
	for _, rewrite := range rewrites {
		// "default" has no effect, because it replaces nginx's upstream name, which pods never see.
		first, _, _ := strings.Cut(rewrite.args, " ")
		if first == "" || first == "off" || first == "default" {
			continue
		}
		// parse and block report errors in r.err. An invalid annotation is reported and skipped, and the others still apply.
		r := s.newReader()
		directives := r.parse(rewrite.directive + " " + rewrite.args + ";")
		if r.err != nil || len(directives) != 1 || len(directives[0].Args) != 2 {
			a.ignore(rewrite.annotation, "specify the text to replace and its replacement")
			continue
		}
		block := r.block(directives, "")
		if r.err != nil {
			a.ignore(rewrite.annotation, r.err.Error())
		} else {
			s.edits.Rewrites = append(s.edits.Rewrites, block.Rewrites...)
		}
	}
}

// readBackend reads how the proxy talks to the Services.
func (s *site) readBackend(cas CAs) {
	a := &s.notes
	s.backend.Weight = 1
	verify := verifiesBackend(a)
	tls := &routing.BackendTLS{ServerName: a.text("proxy-ssl-name"), SkipVerify: !verify}
	if secret := s.secret("proxy-ssl-secret"); secret != "" {
		tls.ClientCertificate = s.ingress.Namespace + "/" + secret
		tls.CAs = s.authorities(cas, secret)
	}
	if verify && (tls.CAs == "" || tls.ServerName == "") {
		a.closeRoutes("proxy-ssl-verify", "set proxy-ssl-name, and set proxy-ssl-secret to a Secret with the key ca.crt")
	}
	switch strings.ToUpper(a.text("backend-protocol")) {
	case "", "HTTP":
	case "HTTPS":
		s.backend.TLS = tls
	case "GRPC":
		s.backend.HTTP2 = true
		s.backend.GRPC = true
	case "GRPCS":
		s.backend.HTTP2 = true
		s.backend.GRPC = true
		s.backend.TLS = tls
	default:
		a.ignore("backend-protocol", "use HTTP, HTTPS, GRPC or GRPCS")
	}
}

func verifiesBackend(a *annotations) bool { return cmp.Or(a.text("proxy-ssl-verify"), "off") != "off" }

func readPath(a *annotations, name string) string {
	value := string(a.template(name))
	if value != "" && (!strings.ContainsAny(value[:1], "/$") || !httpguts.ValidHeaderFieldValue(value)) {
		a.ignore(name, "use a path that begins with /")
		return ""
	}
	return value
}

func readRedirect(a *annotations) *routing.Redirect {
	read := func(name string, status int) *routing.Redirect {
		status = a.number(name+"-code", status, http.StatusMultipleChoices, http.StatusPermanentRedirect)
		if url := a.template(name); !httpguts.ValidHeaderFieldValue(string(url)) {
			a.ignore(name, "put the URL on one line")
		} else if url != "" {
			return &routing.Redirect{Status: status, URL: url}
		}
		return nil
	}
	// Read both, so that neither is reported as unsupported.
	temporal := read("temporal-redirect", http.StatusFound)
	permanent := read("permanent-redirect", http.StatusMovedPermanently)
	return cmp.Or(temporal, permanent)
}

// readCORS reads the CORS annotations, with the defaults of ingress-nginx.
func readCORS(a *annotations) *routing.CORS {
	cors := &routing.CORS{
		AllowOrigins: list(cmp.Or(a.text("cors-allow-origin"), "*")),
		AllowMethods: list(cmp.Or(a.text("cors-allow-methods"), "GET PUT POST DELETE PATCH OPTIONS")),
		AllowHeaders: list(cmp.Or(a.text("cors-allow-headers"),
			"DNT Keep-Alive User-Agent X-Requested-With If-Modified-Since Cache-Control Content-Type Range Authorization")),
		ExposeHeaders: list(a.text("cors-expose-headers")),
		MaxAge:        a.seconds("cors-max-age", 1728000),
	}
	// ingress-nginx responds with a literal "*", which makes browsers withhold credentials. Holt echoes the origin instead,
	// so it must turn credentials off, or every origin would be allowed to use them.
	cors.AllowCredentials = a.boolean("cors-allow-credentials", true) && !slices.Contains(cors.AllowOrigins, "*")
	if !a.boolean("enable-cors", false) {
		return nil
	}
	return cors
}

func readSticky(a *annotations) *routing.Sticky {
	sticky := &routing.Sticky{
		Name:             cmp.Or(a.text("session-cookie-name"), "INGRESSCOOKIE"),
		Path:             a.text("session-cookie-path"),
		Domain:           a.text("session-cookie-domain"),
		Secure:           a.boolean("session-cookie-secure", false),
		SpareOldBrowsers: a.boolean("session-cookie-conditional-samesite-none", false),
	}
	maxAge := a.seconds("session-cookie-max-age", 0)
	expires := a.seconds("session-cookie-expires", 0)
	sticky.MaxAge = cmp.Or(maxAge, expires)
	switch mode := strings.ToLower(a.text("session-cookie-samesite")); mode {
	case "":
	case "lax", "strict", "none":
		sticky.SameSite = strings.ToUpper(mode[:1]) + mode[1:]
	default:
		a.ignore("session-cookie-samesite", "use Lax, Strict or None")
	}
	switch a.text("affinity") {
	case "":
	case "cookie":
		if validCookie(sticky) {
			return sticky
		}
		a.ignore("affinity", "correct session-cookie-name, session-cookie-path or session-cookie-domain")
	default:
		a.ignore("affinity", `write "cookie"`)
	}
	return nil
}

func validCookie(s *routing.Sticky) bool {
	return (&http.Cookie{Name: s.Name, Path: s.Path, Domain: s.Domain}).Valid() == nil
}

// stickyFor limits a cookie without a path to the rule's path, as ingress-nginx does. sticky may be nil.
func stickyFor(sticky *routing.Sticky, m routing.Match) *routing.Sticky {
	if sticky != nil && sticky.Path == "" && m.PathType != routing.PathRegex {
		limited := *sticky
		limited.Path = m.Path
		if validCookie(&limited) {
			return &limited
		}
	}
	return sticky
}

// readRetry returns nil unless the annotation includes non_idempotent, because a routing.Retry retries every method.
func readRetry(a *annotations) *routing.Retry {
	const name = "proxy-next-upstream"
	words := list(a.text(name))
	retry := &routing.Retry{Attempts: a.number(name+"-tries", 3, 1, 10) - 1}
	for _, word := range words {
		// Words that do not parse, such as "error" and "timeout", are not status codes.
		if code, err := strconv.Atoi(strings.TrimPrefix(word, "http_")); err == nil {
			retry.Codes = append(retry.Codes, code)
		}
	}
	if slices.Contains(words, "non_idempotent") {
		return retry
	}
	if len(retry.Codes) > 0 || slices.Contains(words, "off") {
		a.ignore(name, "Holt always retries idempotent requests that get no response, and retries on status codes only if you add non_idempotent")
	}
	return nil
}

func readErrorPages(a *annotations, namespace string) *routing.ErrorPages {
	const name = "custom-http-errors"
	service := a.text("default-backend")
	codes := a.text(name)
	if service == "" {
		if codes != "" {
			a.ignore(name, "set the annotation default-backend to the Service that serves the error pages")
		}
		return nil
	}
	pages := &routing.ErrorPages{Backend: routing.Backend{Weight: 1, Endpoints: routing.EndpointsKey{Namespace: namespace, Service: service}}}
	for _, text := range list(cmp.Or(codes, "503")) {
		code, err := strconv.Atoi(text)
		if err != nil || code < 300 || code > 599 {
			a.ignore(name, "use a list of status codes such as 404,503")
			return nil
		}
		pages.Codes = append(pages.Codes, code)
	}
	return pages
}

// readHeaders reads lines of the form "Name: value". A name without a value removes the header.
func readHeaders(a *annotations, annotation string) routing.HeaderChanges {
	var changes routing.HeaderChanges
	for line := range strings.Lines(a.text(annotation)) {
		name, value, found := strings.Cut(strings.TrimSpace(line), ":")
		value = strings.TrimSpace(value)
		switch {
		case name == "" && !found:
		case !found || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value):
			a.ignore(annotation, `put one "Name: value" on each line`)
			return routing.HeaderChanges{}
		case value == "":
			changes.Remove = append(changes.Remove, name)
		default:
			changes.Set = append(changes.Set, routing.Header{Name: name, Value: value})
		}
	}
	return changes
}
