package api_test

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/holt-project/holt/server/api"
)

// connectable is a cluster of a pod on a node, whose agent says what it was asked.
func connectable(t *testing.T, change ...func(*api.Config)) *cluster {
	t.Helper()
	node := newHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = conn.Write([]byte("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n" +
			r.URL.String() + " " + r.Header.Get("Authorization") + "\n"))
		_, _ = conn.Read(make([]byte, 1)) // until the relay lets go
	}))
	a := &agent{url: serve(t, node), transport: http.DefaultTransport}
	c := newCluster(t, append(change, func(cfg *api.Config) { cfg.Agents = a })...)
	c.must("POST", "/api/v1/nodes", `{"metadata":{"name":"n1"}}`, 201)
	c.must("POST", pods, podBody("p", `"nodeName":"n1",`), 201)
	c.must("POST", pods, podBody("free", ""), 201)
	return c
}

// upgrade opens a connection and returns the first line that came from the agent.
func (c *cluster) upgrade(path string) string {
	c.t.Helper()
	r := c.request("GET", path, "", "Connection", "Upgrade", "Upgrade", "x", "Authorization", "secret")
	conn, err := net.Dial("tcp", r.URL.Host)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	if err := r.Write(conn); err != nil {
		c.t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	text := ""
	for !strings.HasSuffix(text, "\n") || !strings.Contains(text, "\r\n\r\n") || strings.HasSuffix(text, "\r\n\r\n") {
		n, err := conn.Read(buffer)
		text += string(buffer[:n])
		if err != nil {
			c.t.Fatalf("%q: %v", text, err)
		}
	}
	_, line, _ := strings.Cut(text, "\r\n\r\n")
	return strings.TrimSpace(line)
}

func TestConnectionsArePassedOn(t *testing.T) {
	c := connectable(t)
	for path, want := range map[string]string{
		"/p/exec?command=ls&command=-l&stdin=true&stdout=true&stderr=true": "/exec/default/p/c?command=ls&command=-l&error=1&input=1&output=1",
		"/p/exec?command=sh&tty=true&stdout=true&stderr=true&container=c":  "/exec/default/p/c?command=sh&output=1&tty=1",
		"/p/attach?stdout=true":       "/attach/default/p/c?output=1",
		"/p/portforward":              "/portForward/default/p",
		"/p/portforward?ports=80":     "/portForward/default/p?port=80",
		"/p/attach?stdout=1&evil=yes": "/attach/default/p/c?output=1",
	} {
		if got := c.upgrade(pods + path); got != want {
			t.Errorf("%s: the agent was asked for %q, want %q", path, got, want)
		}
	}
	for path, want := range map[string]int{
		"/p/exec?command=a&stdout=true": 400, "/none/exec": 404, "/free/exec": 400, "/p/exec?container=x": 400,
		"/p/exec/more": 404, "/free/proxy/": 400, "/p/proxy/": 400,
	} {
		c.must("GET", pods+path, "", want)
	}
	c.must("PUT", pods+"/p/exec", "", 405)
	c.must("GET", "/api/v1/namespaces/default/services/none/proxy/", "", 503)
	c.must("GET", "/api/v1/nodes/none/proxy/healthz", "", 404)
}

// TestAConnectionMustBeCreated: who may get a subresource may not run commands, though browsers ask with GET.
func TestAConnectionMustBeCreated(t *testing.T) {
	c := guarded(t)
	c.must("POST", inSpace+"/roles", `{"metadata":{"name":"r"},"rules":[{"apiGroups":[""],"resources":["pods/exec"],"verbs":["get"]}]}`, 201)
	c.must("POST", inSpace+"/rolebindings", `{"metadata":{"name":"r"},"roleRef":{"kind":"Role","name":"r"},"subjects":[{"kind":"User","name":"bob"}]}`, 201)
	s := c.must("GET", pods+"/p/exec", "", 403, "Test-User", "bob").status(t)
	if !strings.Contains(s.Message, `cannot create resource "pods/exec"`) {
		t.Error(s.Message)
	}
}
