package streams_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/util/exec"
)

// dialects are the ways in which clients speak: kubectl's own first, and what it falls back to.
var dialects = map[string]func(*rest.Config, *url.URL) (remotecommand.Executor, error){
	"websocket": func(c *rest.Config, u *url.URL) (remotecommand.Executor, error) {
		return remotecommand.NewWebSocketExecutor(c, http.MethodGet, u.String())
	},
	"spdy": func(c *rest.Config, u *url.URL) (remotecommand.Executor, error) {
		return remotecommand.NewSPDYExecutor(c, http.MethodPost, u)
	},
}

// stream runs one session of a client.
func (p *pod) stream(ctx context.Context, dialect, path string, query url.Values, o remotecommand.StreamOptions) error {
	p.Helper()
	u, err := url.Parse(p.url + path)
	if err != nil {
		p.Fatal(err)
	}
	for word, wanted := range map[string]bool{"input": o.Stdin != nil, "output": o.Stdout != nil, "error": o.Stderr != nil, "tty": o.Tty} {
		if wanted {
			query.Set(word, "1")
		}
	}
	u.RawQuery = query.Encode()
	executor, err := dialects[dialect](&rest.Config{Host: p.url}, u)
	if err != nil {
		p.Fatal(err)
	}
	return executor.StreamWithContext(ctx, o)
}

func (p *pod) exec(dialect string, o remotecommand.StreamOptions, args ...string) error {
	p.Helper()
	return p.stream(p.Context(), dialect, "/exec/default/web/main", url.Values{"command": append([]string{"/inside"}, args...)}, o)
}

func eachDialect(t *testing.T, test func(t *testing.T, dialect string)) {
	for dialect := range dialects {
		t.Run(dialect, func(t *testing.T) { test(t, dialect) })
	}
}

func TestExec(t *testing.T) {
	eachDialect(t, func(t *testing.T, dialect string) {
		p := newPod(t)
		p.run(p.container("main", "sleep"))
		data := make([]byte, 3<<20)
		for i := range data {
			data[i] = byte(rand.Uint32())
		}
		var out, errs bytes.Buffer
		err := p.exec(dialect, remotecommand.StreamOptions{Stdin: bytes.NewReader(data), Stdout: &out, Stderr: &errs}, "cat")
		if err != nil || errs.String() != "end of input" {
			t.Errorf("%v, %q", err, errs.String())
		}
		if out.Len() != len(data) || sha256.Sum256(out.Bytes()) != sha256.Sum256(data) {
			t.Errorf("%d bytes came back of %d, or others", out.Len(), len(data))
		}
		errs.Reset()
		err = p.exec(dialect, remotecommand.StreamOptions{Stdout: io.Discard, Stderr: &errs}, "exit", "7")
		var code exec.CodeExitError
		if !errors.As(err, &code) || code.Code != 7 || errs.String() != "to stderr\n" {
			t.Errorf("%v, %q", err, errs.String())
		}
		err = p.stream(t.Context(), dialect, "/exec/default/web/main", url.Values{"command": {"/none"}}, remotecommand.StreamOptions{Stdout: io.Discard})
		if err == nil || !strings.Contains(err.Error(), "error executing command in container: ") || !strings.Contains(err.Error(), "no such file") {
			t.Error(err)
		}
	})
}

// sizes are those of a terminal, told once.
type sizes struct {
	next chan remotecommand.TerminalSize
}

func (s sizes) Next() *remotecommand.TerminalSize {
	size, ok := <-s.next
	if !ok {
		return nil
	}
	return &size
}

func TestTerminal(t *testing.T) {
	eachDialect(t, func(t *testing.T, dialect string) {
		p := newPod(t)
		p.run(p.container("main", "sleep"))
		size := sizes{make(chan remotecommand.TerminalSize, 1)}
		size.next <- remotecommand.TerminalSize{Width: 101, Height: 33}
		defer close(size.next)
		var out bytes.Buffer
		hold, release := io.Pipe()
		defer release.Close()
		err := p.exec(dialect, remotecommand.StreamOptions{Stdin: hold, Stdout: &out, Tty: true, TerminalSizeQueue: size}, "size")
		if err != nil || out.String() != "101 33\r\n" {
			t.Errorf("%v, %q", err, out.String())
		}
	})
}

func TestAttach(t *testing.T) {
	eachDialect(t, func(t *testing.T, dialect string) {
		p := newPod(t)
		c := p.container("main", "cat")
		c.Stdin = true
		c.StdinOnce = true
		p.run(c)
		var out, errs bytes.Buffer
		text := strings.Repeat("a line of input\n", 20000)
		err := p.stream(t.Context(), dialect, "/attach/default/web/main", url.Values{}, remotecommand.StreamOptions{
			Stdin: strings.NewReader(text), Stdout: &out, Stderr: &errs})
		if err != nil || out.String() != text || errs.String() != "end of input" {
			t.Errorf("%v, %d bytes of %d, %q", err, out.Len(), len(text), errs.String())
		}
	})
}

// TestManySessions shows that sessions do not stand in each other's way, and that all of them end.
func TestManySessions(t *testing.T) {
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	const sessions = 50
	ended := make(chan error, sessions)
	for range sessions {
		go func() {
			var out bytes.Buffer
			err := p.exec("websocket", remotecommand.StreamOptions{Stdin: strings.NewReader("through"), Stdout: &out}, "cat")
			if err == nil && out.String() != "through" {
				err = errors.New("another output: " + out.String())
			}
			ended <- err
		}()
	}
	for range sessions {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

func TestAClientThatGoesEndsItsProcess(t *testing.T) {
	eachDialect(t, func(t *testing.T, dialect string) {
		p := newPod(t)
		p.run(p.container("main", "sleep"))
		ctx, cancel := context.WithCancel(t.Context())
		first := make(chan struct{})
		ended := make(chan error, 1)
		go func() {
			ended <- p.stream(ctx, dialect, "/exec/default/web/main", url.Values{"command": {"/inside", "echo", "7001"}},
				remotecommand.StreamOptions{Stdout: tell(first)})
		}()
		<-first
		cancel()
		if err := <-ended; err == nil {
			t.Error("no error")
		}
		p.requests.Wait() // the handler waits for the process
	})
}

// tell is closed by the first write.
type tell chan struct{}

func (c tell) Write(p []byte) (int, error) {
	select {
	case <-c:
	default:
		close(c)
	}
	return len(p), nil
}

func TestRefusals(t *testing.T) {
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	for path, want := range map[string]int{
		"/exec/default/web/main?command=a":            http.StatusBadRequest, // no stream
		"/exec/default/web/main?output=1":             http.StatusBadRequest, // no command
		"/exec/default/web/none?output=1&command=a":   http.StatusInternalServerError,
		"/exec/default/other/main?output=1&command=a": http.StatusNotFound,
		"/exec/default/web/main?output=1&command=a":   http.StatusBadRequest, // no upgrade
		"/portForward/default/other":                  http.StatusNotFound,
		"/portForward/default/web":                    http.StatusBadRequest,
		"/dial/default/web/0":                         http.StatusBadRequest,
		"/dial/default/web/80":                        http.StatusBadRequest,
	} {
		response, err := http.Get(p.url + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: %s, want %d", path, response.Status, want)
		}
	}
	http.DefaultClient.CloseIdleConnections()
}
