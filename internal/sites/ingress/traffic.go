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

// Bodies are buffered in memory. usualBuffer is the largest body that ingress-nginx accepts by default.
const (
	usualBuffer = 1 << 20
	maxBuffer   = 16 << 20
)

// readTraffic reads the annotations that change requests and answers.
func (s *site) readTraffic() {
	a := &s.notes
	rule := &s.template
	s.regex, s.redirectTLS = a.boolean("use-regex", false), a.boolean("ssl-redirect", true)
	s.appRoot = readPath(a, "app-root")
	if isURL(a.text("rewrite-target")) && httpguts.ValidHeaderFieldValue(a.text("rewrite-target")) {
		s.rewrite = string(a.template("rewrite-target"))
	} else {
		s.rewrite = readPath(a, "rewrite-target")
	}
	rule.HashBy = a.template("upstream-hash-by")
	if balance := a.text("load-balance"); balance != "" && balance != "round_robin" {
		a.ignore("load-balance", "requests go round robin, or by upstream-hash-by")
	}
	s.readRewrites()
	rule.RedirectToHTTPS = a.boolean("force-ssl-redirect", false)
	rule.MaxBodyBytes = a.size("proxy-body-size")
	if a.text("proxy-request-buffering") != "off" {
		rule.BufferBodyBytes = min(max(rule.MaxBodyBytes, usualBuffer), maxBuffer)
	}
	rule.Timeouts = routing.Timeouts{Connect: a.seconds("proxy-connect-timeout", 0),
		Read: a.seconds("proxy-read-timeout", 0), Send: a.seconds("proxy-send-timeout", 0)}
	rule.NoAccessLog, rule.Compress = !a.boolean("enable-access-log", true), a.boolean("holt.dev/compress", false)
	rule.Sticky, rule.Retry, rule.ErrorPages = readSticky(a), readRetry(a), readErrorPages(a, s.ingress.Namespace)
	rule.Filters = routing.Filters{Redirect: readRedirect(a), CORS: readCORS(a),
		RequestHeaders: readHeaders(a, "holt.dev/request-headers"), ResponseHeaders: readHeaders(a, "holt.dev/response-headers")}
	if host := a.template("upstream-vhost"); !httpguts.ValidHostHeader(strings.NewReplacer("{", "", "}", "").Replace(string(host))) {
		a.ignore("upstream-vhost", "write a host name")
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
	if target := a.text("mirror-target"); target != "" {
		backend, _ := backendOf(strings.TrimSuffix(target, "$request_uri"), s.ingress.Namespace)
		if backend == nil || backend.Endpoints.Namespace != s.ingress.Namespace {
			a.ignore("mirror-target", "name a Service of this namespace, as http://NAME.NAMESPACE.svc$request_uri")
		} else {
			rule.Filters.Mirrors = []routing.Mirror{{Backend: *backend, Fraction: 1}}
		}
	}
	a.boolean(wwwAnnotation, false)
	if names := list(a.text(aliasAnnotation)); len(names) > maxAliases {
		a.ignore(aliasAnnotation, "only the first "+strconv.Itoa(maxAliases)+" names count, so give the others rules")
	} else if slices.ContainsFunc(names, func(host string) bool { return !isHostName(host) }) {
		a.ignore(aliasAnnotation, "only plain host names in lower case count")
	}
}

// readRewrites reads the annotations that ingress-nginx turns into the directives of the same names.
func (s *site) readRewrites() {
	a := &s.notes
	from := a.text("proxy-redirect-from")
	to := a.text("proxy-redirect-to")
	for _, d := range [][2]string{{"proxy-redirect-from", from + " " + to}, {"proxy-cookie-path", a.text("proxy-cookie-path")},
		{"proxy-cookie-domain", a.text("proxy-cookie-domain")}} {
		name := d[0]
		args := strings.TrimSpace(d[1])
		if first, _, _ := strings.Cut(args, " "); first == "" || first == "off" || first == "default" { // default replaces a name that no pod sees
			continue
		}
		r := s.newReader()
		directives := r.parse(strings.ReplaceAll(strings.TrimSuffix(name, "-from"), "-", "_") + " " + args + ";")
		if r.err != nil || len(directives) != 1 || len(directives[0].Args) != 2 {
			a.ignore(name, "give a text and its replacement")
		} else if block := r.block(directives, ""); r.err != nil {
			a.ignore(name, r.err.Error())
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
		tls.ClientCertificate, tls.CAs = s.ingress.Namespace+"/"+secret, s.authorities(cas, secret)
	}
	if verify && (tls.CAs == "" || tls.ServerName == "") {
		a.refuse("proxy-ssl-verify", "give proxy-ssl-name, and a proxy-ssl-secret with the key ca.crt")
	}
	switch strings.ToUpper(a.text("backend-protocol")) {
	case "", "HTTP":
	case "HTTPS":
		s.backend.TLS = tls
	case "GRPC":
		s.backend.HTTP2 = true
	case "GRPCS":
		s.backend.HTTP2 = true
		s.backend.TLS = tls
	default:
		a.ignore("backend-protocol", "write HTTP, HTTPS, GRPC or GRPCS")
	}
}

func verifiesBackend(a *annotations) bool { return cmp.Or(a.text("proxy-ssl-verify"), "off") != "off" }

func readPath(a *annotations, name string) string {
	value := string(a.template(name))
	if value != "" && (!strings.ContainsAny(value[:1], "/$") || !httpguts.ValidHeaderFieldValue(value)) {
		a.ignore(name, "write a path that begins with /")
		return ""
	}
	return value
}

func readRedirect(a *annotations) *routing.Redirect {
	read := func(name string, status int) *routing.Redirect {
		status = a.number(name+"-code", status, http.StatusMultipleChoices, http.StatusPermanentRedirect)
		if url := a.template(name); !httpguts.ValidHeaderFieldValue(string(url)) {
			a.ignore(name, "write the URL on one line")
		} else if url != "" {
			return &routing.Redirect{Status: status, URL: url}
		}
		return nil
	}
	return cmp.Or(read("temporal-redirect", http.StatusFound), read("permanent-redirect", http.StatusMovedPermanently))
}

// readCORS has the defaults of ingress-nginx.
func readCORS(a *annotations) *routing.CORS {
	cors := &routing.CORS{
		AllowOrigins: list(cmp.Or(a.text("cors-allow-origin"), "*")),
		AllowMethods: list(cmp.Or(a.text("cors-allow-methods"), "GET PUT POST DELETE PATCH OPTIONS")),
		AllowHeaders: list(cmp.Or(a.text("cors-allow-headers"),
			"DNT Keep-Alive User-Agent X-Requested-With If-Modified-Since Cache-Control Content-Type Range Authorization")),
		ExposeHeaders: list(a.text("cors-expose-headers")),
		MaxAge:        a.seconds("cors-max-age", 1728000),
	}
	// ingress-nginx answers with a literal "*", and browsers then refuse credentials. Every origin must not get them here.
	cors.AllowCredentials = a.boolean("cors-allow-credentials", true) && !slices.Contains(cors.AllowOrigins, "*")
	if !a.boolean("enable-cors", false) {
		return nil
	}
	return cors
}

func readSticky(a *annotations) *routing.Sticky {
	sticky := &routing.Sticky{Name: cmp.Or(a.text("session-cookie-name"), "INGRESSCOOKIE"),
		Path: a.text("session-cookie-path"), Domain: a.text("session-cookie-domain"), Secure: a.boolean("session-cookie-secure", false),
		SpareOldBrowsers: a.boolean("session-cookie-conditional-samesite-none", false),
		MaxAge:           cmp.Or(a.seconds("session-cookie-max-age", 0), a.seconds("session-cookie-expires", 0))}
	switch mode := strings.ToLower(a.text("session-cookie-samesite")); mode {
	case "":
	case "lax", "strict", "none":
		sticky.SameSite = strings.ToUpper(mode[:1]) + mode[1:]
	default:
		a.ignore("session-cookie-samesite", "write Lax, Strict or None")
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

// readRetry needs the word non_idempotent, because a routing.Retry repeats every method.
func readRetry(a *annotations) *routing.Retry {
	const name = "proxy-next-upstream"
	words := list(a.text(name))
	retry := &routing.Retry{Attempts: a.number(name+"-tries", 3, 1, 10) - 1}
	for _, word := range words {
		if code, err := strconv.Atoi(strings.TrimPrefix(word, "http_")); err == nil {
			retry.Codes = append(retry.Codes, code)
		}
	}
	if slices.Contains(words, "non_idempotent") {
		return retry
	}
	if len(retry.Codes) > 0 || slices.Contains(words, "off") {
		a.ignore(name, "idempotent requests without an answer are always repeated, and a status counts only beside non_idempotent")
	}
	return nil
}

func readErrorPages(a *annotations, namespace string) *routing.ErrorPages {
	const name = "custom-http-errors"
	service := a.text("default-backend")
	codes := a.text(name)
	if service == "" {
		if codes != "" {
			a.ignore(name, "name the Service of the pages in the annotation default-backend")
		}
		return nil
	}
	pages := &routing.ErrorPages{Backend: routing.Backend{Weight: 1, Endpoints: routing.EndpointsKey{Namespace: namespace, Service: service}}}
	for _, text := range list(cmp.Or(codes, "503")) {
		code, err := strconv.Atoi(text)
		if err != nil || code < 300 || code > 599 {
			a.ignore(name, "write statuses such as 404,503")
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
			a.ignore(annotation, `write one "Name: value" a line`)
			return routing.HeaderChanges{}
		case value == "":
			changes.Remove = append(changes.Remove, name)
		default:
			changes.Set = append(changes.Set, routing.Header{Name: name, Value: value})
		}
	}
	return changes
}
