package volumes

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/transport/admin"
)

// The parameters that a server adds when it forwards a request with its own certificate. Both only take rights away, so a
// user gains nothing by sending them.
const (
	paramForwarded = "forwarded"
	// paramTenant says that the user is not a cluster administrator.
	paramTenant = "tenant"
)

// termOrForward returns the term if this server leads. Otherwise it answers the request, usually by passing on the leader's
// response, and returns nil.
func (s *Service) termOrForward(w http.ResponseWriter, r *http.Request, authorized request) *term {
	began := time.Now()
	for {
		if t := s.term.Load(); t != nil && t.ctx.Err() == nil {
			return t
		}
		_, address, self := s.Forwarder.Leader()
		switch {
		case self && s.Address == "":
			admin.WriteStatus(w, http.StatusConflict, s.errOff().Error())
			return nil
		case !self && r.URL.Query().Has(paramForwarded):
			admin.WriteStatus(w, http.StatusServiceUnavailable, errLeaderChanged.Error()+"; run the command again")
			return nil
		case !self && address != "":
			s.forward(w, r, authorized, address)
			return nil
		}
		if s.Forwarder.LeaderOverdue(began) != nil || !sleep.For(r.Context(), minTick) {
			admin.WriteStatus(w, http.StatusServiceUnavailable, "this server has no leader; run holt status to see which servers are down")
			return nil
		}
	}
}

// forward passes the leader's response on as it arrives. Only the method, the path and the query go to the leader, so the
// user's credentials and impersonation headers do not.
func (s *Service) forward(w http.ResponseWriter, r *http.Request, authorized request, leader string) {
	query := r.URL.Query()
	query.Set(paramForwarded, "true")
	if !authorized.isAdmin {
		query.Set(paramTenant, "true")
	}
	proxy := httputil.ReverseProxy{
		Transport:     s.Forwarder.Transport,
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL = &url.URL{Scheme: "https", Host: leader, Path: r.URL.Path, RawQuery: query.Encode()}
			p.Out.Host = ""
			p.Out.Header = http.Header{}
			p.Out.Body = nil
			p.Out.ContentLength = 0
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			admin.WriteStatus(w, http.StatusServiceUnavailable, fmt.Sprintf("this server cannot reach its leader at %s (%v); run the command again", leader, err))
		},
	}
	proxy.ServeHTTP(w, r)
}
