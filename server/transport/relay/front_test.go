package relay_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/holt-project/holt/server/transport/relay"
)

func TestFrontPassesOnAnUpgradeWithoutCredentials(t *testing.T) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		for _, name := range []string{"X-Remote-User", "X-Remote-Group", "Authorization", "Impersonate-User", "Sec-Websocket-Protocol"} {
			fmt.Fprint(conn, r.Header[name])
		}
	}))
	defer backend.Close()
	to := relay.Target{URL: &url.URL{Scheme: "http", Host: backend.Listener.Addr().String()}, Transport: backend.Client().Transport}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		relay.Front(w, r, to, func(h http.Header) { h.Add("X-Remote-User", "alice") },
			func(w http.ResponseWriter, _ *http.Request, err error) { fmt.Fprint(w, err) })
	}))
	defer front.Close()

	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, front.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header = http.Header{"Connection": {"Upgrade, X-Remote-User"}, "Upgrade": {"websocket"}, "X-Remote-Group": {"admins"},
		"Authorization": {"Bearer x"}, "Impersonate-User": {"bob"}, "Sec-Websocket-Protocol": {"chat"}}
	response, err := front.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got, err := io.ReadAll(response.Body); string(got) != "[alice][][][][chat]" {
		t.Errorf("the backend saw %s, %v", got, err)
	}
}
