package forward

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit/uploadtest"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/routes"
)

func namedCall(target *Target) Call {
	return Call{Route: &routes.Route{Place: routes.Named, Body: routes.Upload}, Handler: Handler{
		Serve:  func(w http.ResponseWriter, _ *http.Request, _ auth.User) { _, _ = io.WriteString(w, "here") },
		Locate: func(http.ResponseWriter, *http.Request, auth.User) (*Target, bool) { return target, true },
	}}
}

func TestANamedMachine(t *testing.T) {
	echo := roundTrip(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		w.Header().Set("Location", "/holt/v1/keys")
		_, _ = io.WriteString(w, r.URL.String()+" "+r.Header.Get("Proof")+" ")
		_, _ = io.Copy(w, r.Body)
		return w.Result(), nil
	})
	node := &Target{Name: "n1", Address: "n1:1", Transport: echo, Path: "/own", Header: http.Header{"Proof": {"p"}}}
	for name, c := range map[string]struct {
		target    *Target
		forwarded bool
		code      int
		text      string
	}{
		"this server":       {nil, true, 200, "here"},
		"another machine":   {node, false, 200, "https://n1:1/own?a=b p binary"},
		"forwarded before":  {node, true, 502, "has reached another server"},
		"down":              {&Target{Name: "n1", Advice: "start it", Transport: unreachable}, false, 502, "cannot reach n1: connection refused; start it"},
		"without the route": {&Target{Transport: peer(0, 404), Unsupported: "not here"}, false, 501, "not here"},
	} {
		w := httptest.NewRecorder()
		call := namedCall(c.target)
		call.Forwarded = c.forwarded
		newForwarder(nil, nil).Serve(w, httptest.NewRequest("PUT", "/nodes/n1?a=b", strings.NewReader("binary")), call)
		if w.Code != c.code || !strings.Contains(w.Body.String(), c.text) || w.Header().Get("Location") != "" {
			t.Errorf("%s: got %d %v %s", name, w.Code, w.Header(), w.Body)
		}
	}
}

func TestAResponseThatIsTooLongIsAborted(t *testing.T) {
	defer func() {
		if got := recover(); got != http.ErrAbortHandler {
			t.Errorf("the handler has ended with %v", got)
		}
	}()
	call := namedCall(&Target{Transport: peer(0, 200), MaxResponse: 5})
	newForwarder(nil, nil).Serve(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil), call)
}

func TestAMachinesRejectionEndsWhileTheUploadIsUnfinished(t *testing.T) {
	uploadtest.CheckEarlyRejection(t, "/", func(machine *httptest.Server) http.HandlerFunc {
		call := namedCall(&Target{Address: machine.Listener.Addr().String(), Transport: machine.Client().Transport})
		return func(w http.ResponseWriter, r *http.Request) { newForwarder(nil, nil).Serve(w, r, call) }
	})
}
