package probe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/agent/pods/probe"
)

// check takes one look at a container on the loopback address.
func check(t *testing.T, spec corev1.Probe, c *corev1.Container, fakeExec probe.Runner) (probe.Outcome, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if c == nil {
		c = &corev1.Container{Name: "main"}
	}
	spec.TimeoutSeconds = 10
	return probe.Check(ctx, &spec, probe.Target{Container: c, PodIP: "127.0.0.1", Runner: fakeExec})
}

func portOf(t *testing.T, address string) int {
	t.Helper()
	_, port, err := net.SplitHostPort(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	n, _ := strconv.Atoi(port)
	return n
}

// front answers as the paths say.
func front(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/status":
		code, _ := strconv.Atoi(r.URL.RawQuery)
		w.WriteHeader(code)
		fmt.Fprint(w, "a secret")
	case "/here":
		http.Redirect(w, r, "/status?200", http.StatusFound)
	case "/away":
		http.Redirect(w, r, "http://"+strings.Replace(r.Host, "127.0.0.1", "localhost", 1)+"/status?200", http.StatusFound)
	case "/round":
		http.Redirect(w, r, "/round", http.StatusFound)
	case "/headers":
		fmt.Fprintln(w, r.Host, r.UserAgent(), r.Header["Accept"], r.Header["X-Two"], r.Proto)
	case "/much":
		_, _ = io.CopyN(w, strings.NewReader(strings.Repeat("x", 1<<20)), 1<<20)
	}
}

func TestHTTP(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(front))
	defer plain.Close()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(front))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // one look is meant to fail
	secure.StartTLS()
	defer secure.Close()
	port := func(s *httptest.Server) intstr.IntOrString { return intstr.FromInt(portOf(t, s.URL)) }
	for _, c := range []struct {
		name string
		get  corev1.HTTPGetAction
		want probe.Result
		says string
	}{
		{"200", corev1.HTTPGetAction{Path: "/status?200"}, probe.Success, "a secret"},
		{"399", corev1.HTTPGetAction{Path: "/status?399"}, probe.Warning, "Probe terminated redirects"},
		{"400", corev1.HTTPGetAction{Path: "/status?400"}, probe.Failure, "HTTP probe failed with statuscode: 400"},
		{"503", corev1.HTTPGetAction{Path: "/status?503"}, probe.Failure, "HTTP probe failed with statuscode: 503"},
		{"redirect", corev1.HTTPGetAction{Path: "/here"}, probe.Success, ""},
		{"redirect to another host", corev1.HTTPGetAction{Path: "/away"}, probe.Warning, "Probe terminated redirects"},
		{"redirect for ever", corev1.HTTPGetAction{Path: "/round"}, probe.Failure, "stopped after 10 redirects"},
		{"secure", corev1.HTTPGetAction{Path: "/status?200", Scheme: "HTTPS", Port: port(secure)}, probe.Success, ""},
		{"plain to secure", corev1.HTTPGetAction{Path: "/status?200", Port: port(secure)}, probe.Failure, "400"},
		{"secure to plain", corev1.HTTPGetAction{Scheme: "HTTPS"}, probe.Failure, "server gave HTTP response"},
		{"headers", corev1.HTTPGetAction{Path: "/headers", HTTPHeaders: []corev1.HTTPHeader{{Name: "Host", Value: "web"},
			{Name: "X-Two", Value: "a"}, {Name: "X-Two", Value: "b"}}}, probe.Success, "web kube-probe/1.37 [*/*] [a b] HTTP/1.1"},
		{"much", corev1.HTTPGetAction{Path: "/much"}, probe.Success, ""},
	} {
		if c.get.Port.IntValue() == 0 {
			c.get.Port = port(plain)
		}
		got, err := check(t, corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &c.get}}, nil, nil)
		if err != nil || got.Result != c.want || !strings.Contains(got.Output, c.says) {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
		if c.want == probe.Failure && strings.Contains(got.Output, "secret") || len(got.Output) > 11<<10 {
			t.Errorf("%s: said too much", c.name)
		}
	}
}

func TestPortsByName(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := portOf(t, l.Addr().String())
	c := &corev1.Container{Ports: []corev1.ContainerPort{{Name: "web", ContainerPort: int32(port)}}}
	tcp := func(p intstr.IntOrString) corev1.Probe {
		return corev1.Probe{ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: p}}}
	}
	if got, err := check(t, tcp(intstr.FromString("web")), c, nil); err != nil || got.Result != probe.Success {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := check(t, tcp(intstr.FromString("none")), c, nil); err == nil {
		t.Error("a port that is not there was looked at")
	}
	l.Close()
	if got, err := check(t, tcp(intstr.FromInt(port)), c, nil); err != nil || got.Result != probe.Failure {
		t.Errorf("%+v, %v", got, err)
	}
}

// fakeExec answers as it is told, with what it was asked to run.
type fakeExec struct {
	code int
	err  error
}

func (r fakeExec) Run(_ context.Context, args []string, _ int, _ func()) (int, string, error) {
	return r.code, strings.Join(args, " "), r.err
}

func TestExec(t *testing.T) {
	c := &corev1.Container{Env: []corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "B", ValueFrom: &corev1.EnvVarSource{}}}}
	spec := corev1.Probe{ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"run", "$(A)", "$(B)"}}}}
	if got, err := check(t, spec, c, fakeExec{}); err != nil || got != (probe.Outcome{Output: "run 1 "}) {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := check(t, spec, c, fakeExec{code: 3}); err != nil || got.Result != probe.Failure {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := check(t, spec, c, fakeExec{err: errors.New("no shim")}); err == nil {
		t.Error("no error")
	}
}

// health answers gRPC's health calls: the status by the service's name.
func health(t *testing.T, secure bool) int {
	t.Helper()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status, Grpc-Message")
		status := "0"
		answer := []byte{0, 0, 0, 0, 2, 8, 1}
		switch name := string(body[min(len(body), 7):]); {
		case r.URL.Path != "/grpc.health.v1.Health/Check" || r.Header.Get("Te") != "trailers":
			status = "12"
		case name == "down":
			answer[6] = 2
		case name == "zero":
			answer = []byte{0, 0, 0, 0, 0}
		case name == "broken":
			answer = []byte{0, 0, 0, 1, 0, 8}
		case name == "unknown":
			status = "5"
		case name == "other":
			status = "12"
		}
		if status == "0" {
			_, _ = w.Write(answer)
		}
		w.Header().Set("Grpc-Status", status)
		w.Header().Set("Grpc-Message", "it%20is%20so")
	})
	s := httptest.NewUnstartedServer(handler)
	s.Config.Protocols = new(http.Protocols)
	if secure {
		s.EnableHTTP2 = true
		s.Config.Protocols.SetHTTP2(true)
		s.StartTLS()
	} else {
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Start()
	}
	t.Cleanup(s.Close)
	return portOf(t, s.URL)
}

func TestGRPC(t *testing.T) {
	port := health(t, false)
	look := func(port int, service string, mode *corev1.GRPCProbeMode) probe.Outcome {
		got, err := check(t, corev1.Probe{ProbeHandler: corev1.ProbeHandler{GRPC: &corev1.GRPCAction{
			Port: int32(port), Service: &service, Mode: mode}}}, nil, nil)
		if err != nil {
			t.Errorf("%s: %v", service, err)
		}
		return got
	}
	for service, want := range map[string]string{
		"":        "",
		"up":      "",
		"down":    `service unhealthy (responded with "NOT_SERVING")`,
		"zero":    `service unhealthy (responded with "UNKNOWN")`,
		"broken":  "error: health rpc probe failed: rpc error: code = Internal desc = the message is cut off",
		"unknown": "error: health rpc probe failed: rpc error: code = NotFound desc = it is so",
		"other":   "error: this server does not implement the grpc health protocol (grpc.health.v1.Health): it is so",
	} {
		got := look(port, service, nil)
		if want == "" && got.Result != probe.Success || want != "" && (got.Result != probe.Failure || got.Output != want) {
			t.Errorf("%q: %+v", service, got)
		}
	}
	mode := corev1.GRPCProbeModeTLS
	if got := look(health(t, true), "up", &mode); got.Result != probe.Success {
		t.Errorf("secure: %+v", got)
	}
	web := httptest.NewServer(http.HandlerFunc(front))
	defer web.Close()
	if got := look(portOf(t, web.URL), "up", nil); got.Result != probe.Failure {
		t.Errorf("of a web server: %+v", got)
	}
}
