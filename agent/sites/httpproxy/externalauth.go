package httpproxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

var errAuthFailed = errors.New("the external authentication failed")

// checkExternally asks the authentication server whether the request may proceed. If not, it has sent the response.
func checkExternally(ctx context.Context, r *request, spec *routing.ExternalAuth) bool {
	ctx, cancel := context.WithTimeout(ctx, subrequestTimeout)
	defer cancel()
	original := r.origin.scheme + "://" + r.in.Host + r.target()
	answer, err := askAuthServer(ctx, r, spec, original)
	if err != nil {
		r.fail(fmt.Errorf("%w: %w", errAuthFailed, err))
		return false
	}
	defer answer.discard()
	if answer.StatusCode == http.StatusForbidden {
		r.outcome = nodestats.AuthDenied
	}
	h := r.ownHeader()
	switch status := answer.StatusCode; {
	case status < 300:
		for _, name := range spec.ResponseHeaders {
			name = http.CanonicalHeaderKey(name)
			if !isFramingHeader(name) && name != "Host" {
				r.out.remove(name)
				for _, value := range answer.Header[name] {
					r.out.add(name, value)
				}
			}
		}
		r.authHeader = answer.Header
		h["Set-Cookie"] = answer.Header["Set-Cookie"] // the server may have renewed the session
		return true
	case status == http.StatusUnauthorized && spec.SignIn != "":
		location := expand(r, spec.SignIn)
		parameter := cmp.Or(spec.SignInParameter, "rd") + "="
		template := string(spec.SignIn)
		hasParameter := strings.Contains(template, "?"+parameter) || strings.Contains(template, "&"+parameter)
		if !hasParameter {
			location = withParameters(location, parameter+url.QueryEscape(original))
		}
		h["Location"] = []string{location}
		h["Set-Cookie"] = answer.Header["Set-Cookie"]
		r.writeText(http.StatusFound, "")
	case status < 500 && spec.URL == "":
		r.relay(answer) // if this fails, the client gets an incomplete response
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		h["Www-Authenticate"] = answer.Header["Www-Authenticate"]
		r.reject(status, "")
	default:
		r.fail(fmt.Errorf("%w: the authentication server returned %d", errAuthFailed, status))
	}
	return false
}

// askAuthServer sends the subrequest. Any response is a success, whatever its status, and the caller must close it.
func askAuthServer(ctx context.Context, r *request, spec *routing.ExternalAuth, original string) (*response, error) {
	b := r.route.rule.auth
	o := &outbound{method: r.in.Method, host: r.in.Host, target: r.target(), hops: r.out.hops}
	if prefix := strings.Trim(spec.PathPrefix, "/"); prefix != "" {
		o.target = "/" + escapePath(prefix) + o.target
	}
	if spec.URL != "" {
		u, err := authURL(r, spec)
		if err != nil {
			return nil, err
		}
		o.method = cmp.Or(spec.Method, http.MethodGet)
		o.host = u.Host
		o.target = u.RequestURI()
		if spec.Backend == nil {
			address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(int(usualPort(u.Scheme)))))
			b = &backend{spec: b.spec, source: b.source, activity: b.activity, external: externalKey{r.route.rule.spec.Source.Namespace, address}}
		}
		if u.Scheme == "https" && b.tls == nil {
			b = &backend{spec: b.spec, source: b.source, activity: b.activity, external: b.external,
				tls: &tls.Config{ServerName: u.Hostname()}, tlsID: "https://" + u.Hostname()}
		}
	}
	for _, f := range r.out.header {
		listed := func(name string) bool { return name == "*" || strings.EqualFold(name, f.name) }
		if f.name == "Authorization" || describesOrigin(f.name) || slices.ContainsFunc(spec.RequestHeaders, listed) {
			o.add(f.name, f.value)
		}
	}
	o.set("X-Original-Url", original)
	o.set("X-Original-Uri", r.target())
	o.set("X-Original-Method", r.in.Method)
	o.set("X-Forwarded-Uri", r.target())
	o.set("X-Forwarded-Method", r.in.Method)
	o.set("X-Auth-Request-Redirect", r.target())
	if !o.edit(r, spec.Edits) {
		return nil, errors.New("the headers for the authentication server are not valid")
	}
	if body := r.out.body; body != nil && spec.MaxBodyBytes > 0 {
		body.preload() // stores a read error in the body, which is checked next
		if body.broken() {
			return nil, body.err()
		}
		if !body.inMemory() || len(body.kept) > spec.MaxBodyBytes {
			return nil, errBodyTooLarge
		}
		o.body = body
	}
	answer, _, err := r.proxy.endpoints.send(ctx, b, o, nil)
	return answer, err
}

// authURL expands the URL. A client must not choose the server that checks it, so the only variable in the URL's host is
// the exact name of the route's host.
func authURL(r *request, spec *routing.ExternalAuth) (*url.URL, error) {
	u, err := url.Parse(expand(r, spec.URL))
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || !validTarget(u.RequestURI()) {
		return nil, fmt.Errorf("%q is not a valid HTTP or HTTPS URL", spec.URL)
	}
	_, written, _ := strings.Cut(string(spec.URL), "://")
	if r.route.exact {
		for _, name := range []string{"$host", "$http_host", "$best_http_host"} {
			written = strings.Replace(written, name, r.host, 1)
		}
	}
	for _, end := range []string{"/", "?", "$request_uri", "$uri"} {
		written, _, _ = strings.Cut(written, end)
	}
	if name, ok := parseHost(written); !ok || name == "" {
		return nil, fmt.Errorf("%q has no fixed host; use a literal host name, or give the route a host without a wildcard", spec.URL)
	}
	u.Host = written
	return u, nil
}
