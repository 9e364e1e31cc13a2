package hook_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/agent/pods/hook"
	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/internal/testkit"
)

type fakeExec struct {
	code int
	err  error
}

func (r fakeExec) Run(context.Context, []string, int, func()) (int, string, error) {
	return r.code, "said", r.err
}

func TestExec(t *testing.T) {
	handler := &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: []string{"x"}}}
	lost := errors.New("no shim")
	for _, c := range []struct {
		fakeExec fakeExec
		ok       bool
	}{{fakeExec{}, true}, {fakeExec{code: 1}, false}, {fakeExec{err: lost}, false}} {
		if err := hook.Run(t.Context(), handler, probe.Target{Runner: c.fakeExec}); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c.fakeExec, err)
		}
	}
}

func TestAnyAnswerIsASuccess(t *testing.T) {
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		if r.Header.Get("Authorization") != "" {
			t.Error("a secret was sent in the clear")
		}
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer s.Close()
	_, port, _ := net.SplitHostPort(s.Listener.Addr().String())
	number, _ := strconv.Atoi(port)
	// The server does not speak TLS.
	get := &corev1.HTTPGetAction{Scheme: corev1.URISchemeHTTPS, Port: intstr.FromInt(number),
		HTTPHeaders: []corev1.HTTPHeader{{Name: "Authorization", Value: "secret"}}}
	at := probe.Target{PodIP: "127.0.0.1", Container: &corev1.Container{}}
	if err := hook.Run(t.Context(), &corev1.LifecycleHandler{HTTPGet: get}, at); err != nil || asked != 1 {
		t.Errorf("asked %d times: %v", asked, err)
	}
	s.Close()
	if err := hook.Run(t.Context(), &corev1.LifecycleHandler{HTTPGet: get}, at); err == nil {
		t.Error("nobody answered, and there is no error")
	}
}

func TestAnAnswerThatBreaksOffIsASuccess(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100") // and nothing follows
	}))
	defer s.Close()
	_, port, _ := net.SplitHostPort(s.Listener.Addr().String())
	get := &corev1.HTTPGetAction{Port: intstr.Parse(port)}
	at := probe.Target{PodIP: "127.0.0.1", Container: &corev1.Container{}}
	if err := hook.Run(t.Context(), &corev1.LifecycleHandler{HTTPGet: get}, at); err != nil {
		t.Error(err)
	}
}

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler := &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 7}}
		began := time.Now()
		if err := hook.Run(t.Context(), handler, probe.Target{}); err != nil || time.Since(began) != 7*time.Second {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := hook.Run(ctx, handler, probe.Target{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cut off: %v", err)
		}
	})
}

func TestAnUnansweredHandshakeEndsWithTheHook(t *testing.T) {
	silent, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testkit.Must(t, err)
	defer silent.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	get := &corev1.HTTPGetAction{Scheme: corev1.URISchemeHTTPS, Port: intstr.FromInt(silent.Addr().(*net.TCPAddr).Port)}
	go func() {
		_ = hook.Run(ctx, &corev1.LifecycleHandler{HTTPGet: get}, probe.Target{PodIP: "127.0.0.1", Container: &corev1.Container{}})
	}()
	conn, err := silent.Accept()
	testkit.Must(t, err)
	defer conn.Close()
	cancel()
	testkit.Must(t, conn.SetReadDeadline(time.Now().Add(20*time.Second)))
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
}
