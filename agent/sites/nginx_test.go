package sites

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
)

// comparison is an entry of testdata/nginx.yaml, which explains the fields.
type comparison struct {
	Name                          string
	Paths, OtherPaths             []string
	Annotations, OtherAnnotations map[string]string
	HTTP, Server, Location        string
	Requests                      []string
}

const comparedUsers = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"

func TestAnswersEqualThoseOfNginx(t *testing.T) {
	testkit.Slow(t)
	text, err := os.ReadFile("testdata/nginx.yaml")
	testkit.Must(t, err)
	var table []comparison
	testkit.Must(t, yaml.UnmarshalStrict(text, &table))
	f := newFixture(t)
	pods := map[string]string{}
	for i, name := range []string{"app", "other", "login"} {
		ip := fmt.Sprint("10.42.2.", i+1)
		f.addBackend(name, ip+":8080", func(http.Handler) *httptest.Server { return httptest.NewServer(describeRequest(name)) })
		f.setEndpoints("default/"+name, discoveryv1.Endpoint{Addresses: []string{ip}})
		pods[name] = f.backends[ip+":8080"]
	}
	objects := []metav1.Object{&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "users"},
		Data: map[string][]byte{"auth": []byte(comparedUsers)}}}
	var servers strings.Builder
	for i, c := range table {
		objects = append(objects, c.ingresses(comparedHost(i))...)
		servers.WriteString(c.server(comparedHost(i)))
	}
	f.apply(objects...)
	nginx := startNginx(t, pods, servers.String())
	for i, c := range table {
		for _, line := range c.Requests {
			status, request, _ := strings.Cut(line, " ")
			want := exchange(t, nginx, comparedHost(i), request)
			got := exchange(t, f.ports[80], comparedHost(i), request)
			if got != want || !strings.HasPrefix(want, status) {
				t.Errorf("%s: %s\nnginx: %s\nHolt: %s", c.Name, line, want, got)
			}
		}
	}
}

func comparedHost(i int) string { return fmt.Sprintf("site%d.test", i) }

func (c comparison) ingresses(host string) []metav1.Object {
	linesOf := func(paths []string, annotations map[string]string) (lines []string) {
		for _, path := range paths {
			lines = append(lines, strings.Replace(path, " ", " "+host, 1))
		}
		for name, value := range annotations {
			lines = append(lines, name+": "+value)
		}
		return lines
	}
	if c.Paths == nil {
		c.Paths = []string{"Prefix / app"}
	}
	return []metav1.Object{
		ingresstest.New(host, linesOf(c.Paths, c.Annotations)...),
		ingresstest.New("other."+host, linesOf(c.OtherPaths, c.OtherAnnotations)...),
	}
}

func (c comparison) server(host string) string {
	locations := cmp.Or(c.Server, "location / { HEADERS "+c.Location+" SNIPPET proxy_pass http://app; }")
	return strings.NewReplacer("SNIPPET", c.Annotations["configuration-snippet"], "HEADERS", `proxy_set_header Host $http_host;`).
		Replace(fmt.Sprintf("%s\nserver { listen LISTEN; server_name %s;\n%s\n%s\n}\n", c.HTTP, host, c.Annotations["server-snippet"], locations))
}

// describeRequest answers with the request. The parameters "status" and "header" shape the answer. The pod login admits
// the cookie session=1, and passes its own view of the request on in X-User.
func describeRequest(pod string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for _, header := range r.URL.Query()["header"] {
			name, value, _ := strings.Cut(header, ":")
			w.Header().Add(name, value)
		}
		status, _ := strconv.Atoi(r.URL.Query().Get("status"))
		if pod == "login" {
			w.Header().Set("X-User", "ann "+r.RequestURI+" "+r.Header.Get("X-Extra"))
			if r.Header.Get("Cookie") != "session=1" {
				status = http.StatusUnauthorized
			}
		}
		w.Header().Set("Pod", pod)
		w.WriteHeader(cmp.Or(status, http.StatusOK))
		fmt.Fprintf(w, "%s %s%s %d %d\n", r.Method, r.Host, r.RequestURI, r.ContentLength, len(body))
		r.Header.WriteSubset(w, map[string]bool{"Forwarded": true, "X-Forwarded-For": true, "X-Forwarded-Host": true, "X-Forwarded-Port": true,
			"X-Forwarded-Proto": true, "X-Real-Ip": true, "X-Request-Id": true, "X-Holt-Hops": true, "Connection": true})
	}
}

// exchange sends "[METHOD] TARGET | HEADER | HEADER". It describes the answer without the proxy's own wording.
func exchange(t *testing.T, address, host, request string) string {
	lines := strings.Split(request, " | ")
	body := ""
	if lines[0][0] == '/' {
		lines[0] = "GET " + lines[0]
	}
	if size, chunked := strings.CutPrefix(lines[len(lines)-1], "chunked "); chunked {
		n, _ := strconv.Atoi(size)
		lines[len(lines)-1] = "Transfer-Encoding: chunked"
		body = fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", n, strings.Repeat("x", n))
	}
	conn, err := net.Dial("tcp", address)
	testkit.Must(t, err)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	lines[0] += " HTTP/1.1\r\nHost: " + host
	io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n\r\n"+body)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "none"
	}
	content, _ := io.ReadAll(answer.Body)
	h := answer.Header
	if target, err := url.Parse(h.Get("Location")); err == nil && h["Location"] != nil {
		h.Set("Location", (&url.URL{Scheme: "http", Host: host}).ResolveReference(target).String())
	}
	if len(content) == 0 || bytes.HasPrefix(content, []byte("<html>\r\n<head><title>")) || bytes.HasPrefix(content, []byte(answer.Status)) {
		content = nil
		h["Content-Type"] = nil
		h["X-Content-Type-Options"] = nil
	}
	var text strings.Builder
	h.WriteSubset(&text, map[string]bool{"Date": true, "Expires": true, "Server": true, "Connection": true, "Content-Length": true, "Retry-After": true})
	return fmt.Sprintf("%d\n%s\n%s", answer.StatusCode, text.String(), content)
}

// startNginx runs nginx on a socket of loopback, and returns its address.
func startNginx(t *testing.T, pods map[string]string, servers string) string {
	const module = "usr/lib/nginx/modules/ngx_http_headers_more_filter_module.so"
	root, err := filepath.Abs("../../bin/nginx")
	testkit.Must(t, err)
	if _, err := os.Stat(filepath.Join(root, module)); err != nil {
		t.Fatal("this test needs Debian's nginx with the module headers-more; run make bin/nginx")
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testkit.Must(t, err)
	defer listener.Close()
	socket, err := listener.File()
	testkit.Must(t, err)
	defer socket.Close()
	config := "load_module " + filepath.Join(root, module) + `; daemon off; user root; pid pid; events {}
		http { access_log off; port_in_redirect off; default_type text/html; types { text/plain txt; }
		proxy_http_version 1.1; proxy_redirect off; server_names_hash_bucket_size 128;`
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path " + kind + ";\n"
	}
	for name, address := range pods {
		config += "upstream " + name + " { server " + address + "; }\n"
	}
	dir := t.TempDir()
	config += strings.ReplaceAll(servers, "LISTEN", listener.Addr().String()) + "}"
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "users"), []byte(comparedUsers), 0o600))
	nginx := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), filepath.Join(root, "usr/sbin/nginx"), append(args, "-p", dir, "-c", "nginx.conf", "-e", "log")...)
	}
	if out, err := nginx("-t").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	server := nginx()
	// as in nginx's own upgrade
	server.Env = []string{"NGINX=3;"}
	server.ExtraFiles = []*os.File{socket}
	server.Cancel = func() error { return server.Process.Signal(syscall.SIGTERM) } // the master then ends its worker
	testkit.Must(t, server.Start())
	t.Cleanup(func() {
		err := server.Wait()
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(dir, "log"))
			t.Logf("nginx has ended with %v:\n%s", err, log)
		}
	})
	return listener.Addr().String()
}
