package dns01

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/holt-project/holt/server/objects/acmestate"
)

type cloudflareRecord struct {
	ID, Type, Name, Content string
	TTL                     int
}

// mockCloudflare has the part of the API that the client uses, for the zone a.test.
type mockCloudflare struct {
	*httptest.Server
	sync.Mutex
	records    map[string]cloudflareRecord
	searchDown bool
}

// RoundTrip sends every request to the mock.
func (m *mockCloudflare) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Scheme = "http"
	req.URL.Host = m.Listener.Addr().String()
	return m.Client().Transport.RoundTrip(req)
}

func (m *mockCloudflare) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	m.Lock()
	defer m.Unlock()
	result, status, code := m.answer(req)
	w.WriteHeader(status)
	body := map[string]any{"result": result, "success": code == 0}
	if code != 0 {
		body["errors"] = []any{map[string]any{"code": code, "message": "the mock refuses " + req.Header.Get("Authorization")}}
	}
	_ = json.NewEncoder(w).Encode(body)
}

func (m *mockCloudflare) answer(req *http.Request) (result any, status, code int) {
	const records = "/client/v4/zones/z/dns_records"
	query := req.URL.Query()
	switch route := req.Method + " " + req.URL.Path; {
	case req.Header.Get("Authorization") != "Bearer good-token":
		return nil, http.StatusForbidden, 9109
	case route == "GET /client/v4/zones" && query.Get("name") == "a.test":
		return []any{map[string]string{"id": "z", "name": "a.test"}}, http.StatusOK, 0
	case route == "POST "+records:
		var r cloudflareRecord
		if json.NewDecoder(req.Body).Decode(&r) != nil || r.Type != "TXT" || r.TTL < 60 {
			return nil, http.StatusBadRequest, 1004
		}
		r.ID = strings.Trim(r.Content, `"`)
		r.Name = r.Name + ".a.test"
		if _, exists := m.records[r.ID]; exists {
			return nil, http.StatusBadRequest, 81058
		}
		m.records[r.ID] = r
		return r, http.StatusOK, 0
	case route == "GET "+records && !m.searchDown:
		found := []cloudflareRecord{}
		for _, r := range m.records {
			if r.Name == query.Get("name") && strings.Contains(r.Content, query.Get("content.contains")) {
				found = append(found, r)
			}
		}
		return found, http.StatusOK, 0
	case req.Method == http.MethodDelete:
		id := strings.TrimPrefix(req.URL.Path, records+"/")
		delete(m.records, id)
		return map[string]string{"id": id}, http.StatusOK, 0
	}
	return nil, http.StatusTooManyRequests, 971
}

func TestCloudflare(t *testing.T) {
	m := &mockCloudflare{records: map[string]cloudflareRecord{}}
	m.Server = httptest.NewServer(m)
	defer m.Close()
	account := &acmestate.Cloudflare{Token: "good-token"}
	c := &Client{settings: acmestate.DNS{Zones: map[string]acmestate.Zone{"a.test": {Cloudflare: account}}}, web: m}
	one := Record{"a.test", "_acme-challenge.a.test", "one"}
	two := Record{"a.test", "_acme-challenge.a.test", "one-more"}
	step := func(err error, wantErr string, want int) {
		t.Helper()
		m.Lock()
		defer m.Unlock()
		if text := fmt.Sprint(err); !strings.Contains(text, wantErr) || strings.Contains(text, account.Token) || len(m.records) != want {
			t.Fatalf("%v with the records %v, want %s and %d records", err, m.records, wantErr, want)
		}
	}
	step(c.Add(t.Context(), one), "<nil>", 1)
	step(c.Add(t.Context(), one), "<nil>", 1)
	step(c.Add(t.Context(), two), "<nil>", 2)
	step(c.Remove(t.Context(), one), "<nil>", 1)
	step(c.Remove(t.Context(), one), "<nil>", 1)
	m.Lock()
	m.searchDown = true
	m.Unlock()
	step(c.Remove(t.Context(), two), "HTTP 429", 1)
	account.Token = "wrong-token"
	step(c.Add(t.Context(), one), "9109", 1)
}
