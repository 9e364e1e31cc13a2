package httpproxy

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"

	"github.com/holt-project/holt/internal/sites/routing"
)

// maxMirrors bounds the mirrored requests in flight. Further copies are dropped.
const maxMirrors = 256

type filters struct {
	spec              *routing.Filters
	request, response headerChanges
	mirrors           []*backend // of spec.Mirrors
}

type headerChanges struct {
	remove []string
	add    []field
}

// apply changes the request to the backend. It returns false if it has sent a response instead.
func (f *filters) apply(r *request) bool {
	if f.spec.Redirect != nil {
		redirect(r, f.spec.Redirect)
		return false
	}
	for _, name := range f.request.remove {
		r.out.remove(name)
	}
	for _, h := range f.request.add {
		if h.name == "Host" {
			r.out.host = h.value
		} else {
			r.out.add(h.name, h.value)
		}
	}
	r.out.host = cmp.Or(f.spec.RewriteHost, r.out.host)
	return rewritePath(r, f.spec.RewritePath)
}

// rewritePath applies a path rewrite, which may be nil. It returns false if it has rejected the request.
func rewritePath(r *request, spec *routing.PathRewrite) (ok bool) {
	if spec == nil {
		return true
	}
	r.out.target, ok = r.path.rewrite(spec, &r.route.rule.matcher, r.query, r.urlVariable)
	if !ok {
		r.reject(http.StatusBadRequest, "The route rewrote the path to one that is not valid.")
	}
	return ok
}

func (f *filters) applyToAnswer(r *request, h http.Header) {
	if f.spec.CORS != nil {
		addCORS(r.in, f.spec.CORS, h)
	}
	for _, name := range f.response.remove {
		h[name] = nil
	}
	for _, add := range f.response.add {
		if add.name != "Strict-Transport-Security" || r.origin.scheme == "https" { // RFC 6797, section 7.2
			h[add.name] = append(h[add.name], add.value)
		}
	}
}

func redirect(r *request, spec *routing.Redirect) {
	location := expand(r, spec.URL)
	if spec.URL == "" {
		if !rewritePath(r, spec.Path) {
			return
		}
		scheme := r.origin.scheme
		host := cmp.Or(spec.Hostname, r.host)
		port := r.origin.port
		if host == "" {
			r.reject(http.StatusBadRequest, "The request has no host.")
			return
		}
		if spec.Scheme != "" {
			scheme = spec.Scheme
			port = usualPort(spec.Scheme)
		}
		port = cmp.Or(spec.Port, port)
		if port != usualPort(scheme) {
			host += ":" + strconv.Itoa(int(port))
		}
		location = scheme + "://" + host + r.out.target
	}
	r.ownHeader().Set("Location", location)
	r.writeText(cmp.Or(spec.Status, http.StatusFound), "")
}

// mirror sends copies of the request in the background. A copy that fails is dropped silently, because a mirror must not
// affect the real request.
func mirror(r *request) {
	p := r.proxy
	share := r.route.rule.share
	for _, f := range r.filters {
		for i, b := range f.mirrors {
			if !r.out.body.inMemory() || r.out.upgrade != "" || rand.Float64() >= f.spec.Mirrors[i].Fraction {
				continue
			}
			if exceedsNamespaceShare(share.mirrors.Load(), int64(maxMirrors-len(p.mirrors))) {
				return
			}
			select {
			case p.mirrors <- struct{}{}:
				share.mirrors.Add(1)
			default:
				return
			}
			o := r.out
			o.header = slices.Clone(o.header)
			o.retry = nil
			go func() {
				defer func() { <-p.mirrors }()
				defer share.mirrors.Add(-1)
				ctx, cancel := context.WithTimeout(p.background, subrequestTimeout)
				defer cancel()
				if answer, _, err := p.endpoints.send(ctx, b, &o, nil); err == nil {
					answer.discard()
				}
			}()
		}
	}
}
