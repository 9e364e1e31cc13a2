package routes

import (
	"strings"
	"testing"
)

func TestFind(t *testing.T) {
	table := Table{{Method: "GET", Path: "/keys/ring"}, {Method: "DELETE", Path: "/keys/{id}"}, {Path: "/files/"}}
	for request, want := range map[string]string{
		"GET /keys/ring":        "/keys/ring",
		"get /keys/ring":        "/keys/ring",
		"DELETE /keys/ring":     "/keys/{id}",
		"PUT /files/":           "/files/",
		"PUT /files/a/b":        "/files/",
		"GET /files/../keys/a":  "/files/",
		"POST /keys/ring":       "",
		"GET /keys/rings":       "",
		"GET /keys/ring/":       "",
		"GET //keys/ring":       "",
		"DELETE /keys":          "",
		"DELETE /keys/":         "",
		"DELETE /keys/a/b":      "",
		"GET /files":            "",
		"GET /x/../keys/ring":   "",
		"DELETE /{anything}/id": "",
	} {
		method, path, _ := strings.Cut(request, " ")
		got := ""
		if route := table.Find(method, path); route != nil {
			got = route.Path
		}
		if got != want {
			t.Errorf("%s: got the route %q, want %q", request, got, want)
		}
	}
}

func TestNoRowHidesAnother(t *testing.T) {
	for i, route := range All {
		if found := All.Find(route.Method, route.Path); found != &All[i] {
			t.Errorf("a request for %+v gets %+v", route, found)
		}
	}
}

// The leader authorizes a forwarded request as its caller, but it sees the certificate of the forwarding server.
func TestOnlyKnownUsersAreForwardedAndOnlyAdministratorsUpload(t *testing.T) {
	for _, route := range All {
		if route.Place != Here && route.Callers == Anyone {
			t.Errorf("%s would let anonymous clients make requests with a server's certificate", route.Path)
		}
		if route.Body == Upload && route.Callers != Administrators {
			t.Errorf("%s would let its callers fill a server's memory with the buffered parts of uploads", route.Path)
		}
	}
}
