package relay

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
)

// Front passes a request on to another API server, with its path unchanged. identify sets the headers that name the user.
func Front(w http.ResponseWriter, r *http.Request, to Target, identify func(http.Header), fail Fail) {
	proxy := httputil.ReverseProxy{
		Transport: endingUpload(r, to.Transport), ErrorHandler: fail, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		// Rewrite runs after hop-by-hop headers are removed, so a client's Connection header cannot remove the identity.
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme = to.URL.Scheme
			p.Out.URL.Host = to.URL.Host
			p.SetXForwarded()
			identify(p.Out.Header)
		},
		ModifyResponse: func(response *http.Response) error {
			if response.StatusCode/100 == 3 && response.Header.Get("Location") != "" { // the client would follow it with its token
				return errors.New("the backend attempted to redirect this request, which is not permitted")
			}
			response.Header.Del("Audit-Id") // this server has set it
			return nil
		},
	}
	proxy.ServeHTTP(&closingWriter{ResponseWriter: w, ctx: r.Context()}, withoutIdentity(r))
}
