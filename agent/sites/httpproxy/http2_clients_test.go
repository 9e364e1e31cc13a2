package httpproxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/testkit"
)

// The tests of this file run other people's clients of HTTP/2 against the whole proxy.

const (
	stalledUploads = 20
	uploadSize     = 1 << 20
)

// newOpenSite returns a site that serves every host from one backend of HTTP/2.
func newOpenSite(t *testing.T) *site {
	s := newSite(t, Config{})
	web := to("web")
	web[0].HTTP2 = true
	s.serve(routing.Host{Rules: []*routing.Rule{{Backends: web}}})
	return s
}

// content is the same in every call.
func content(size int) []byte {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

// servePod adds these paths to mux, and starts it as the site's pod. Its small windows make an upload stall early.
//
//	/file?size=N  returns content(N)
//	/echo         returns the body
//	/stall        does so once /release has ended
//	/release      does so once stalledUploads requests are stalled
func (s *site) servePod(mux *http.ServeMux) {
	var stalled atomic.Int32
	allStalled := make(chan struct{})
	released := make(chan struct{})
	echoAfter := func(event <-chan struct{}, w http.ResponseWriter, r *http.Request) {
		select {
		case <-event:
			echo("")(w, r)
		case <-r.Context().Done():
		}
	}
	mux.HandleFunc("/file", func(w http.ResponseWriter, r *http.Request) {
		w.Write(content(must(strconv.Atoi(r.FormValue("size")))))
	})
	mux.Handle("/echo", echo(""))
	mux.HandleFunc("/stall", func(w http.ResponseWriter, r *http.Request) {
		if stalled.Add(1) == stalledUploads {
			close(allStalled)
		}
		echoAfter(released, w, r)
	})
	mux.HandleFunc("/release", func(w http.ResponseWriter, r *http.Request) {
		echoAfter(allStalled, w, r)
		close(released)
	})
	s.endpoints("web", s.start(&http.Server{Handler: mux, HTTP2: &http.HTTP2Config{
		MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: 64 << 10, MaxReceiveBufferPerConnection: 3 << 20,
	}}))
}

// slowReader returns at most 1000 bytes a millisecond.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	<-time.After(time.Millisecond)
	return r.Reader.Read(p[:min(len(p), 1000)])
}

// slowLink returns another address of port 443, which makes any client a slow reader and a slow writer.
func (s *site) slowLink() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	s.t.Cleanup(func() { l.Close() })
	relay := func(to, from net.Conn) {
		defer to.Close()
		io.Copy(to, slowReader{from})
	}
	go Accept(l, func(client net.Conn) {
		proxy := must(net.Dial("tcp", s.addrs["443"]))
		go relay(client, proxy)
		go relay(proxy, client)
	}, s.proxy.config.Log)
	return l.Addr().String()
}

// program returns the path of a program that a module in e2e/programs pins.
func program(t *testing.T, module, name string) string {
	dir := filepath.Join("..", "..", "..", "e2e", "programs", module)
	must(os.Stat(filepath.Join(dir, "go.sum"))) // tells go's cache of test results that the test depends on this file
	path := filepath.Join(t.TempDir(), module)
	build := exec.Command("go", "-C", dir, "build", "-ldflags=-s -w", "-o", path, name)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	output(t, build)
	return path
}

// command returns a command that is killed after some patience.
func command(t *testing.T, name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, name, args...)
}

func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%.200s: %v\n%s\n%q", cmd, err, &complaints, out[max(len(out)-2000, 0):])
	}
	return out
}

func TestH2spec(t *testing.T) {
	testkit.Slow(t)
	h2spec := program(t, "h2spec", "github.com/summerwind/h2spec/cmd/h2spec")
	s := newOpenSite(t)
	s.servePod(http.NewServeMux())
	run := func(port string, flags ...string) string {
		host, port, _ := net.SplitHostPort(s.addrs[port])
		// The timeout is below that of an idle connection, whose end h2spec would take for the error that it expects.
		flags = append(flags, "--strict", "--host", host, "--port", port, "--path", "/file?size=100", "--timeout", "50")
		out, err := command(t, h2spec, flags...).CombinedOutput()
		_, failures, failed := strings.Cut(string(out), "Failures:")
		if failed {
			return failures
		}
		return fmt.Sprint(string(out[max(len(out)-200, 0):]), err)
	}
	if got := run("443", "--tls", "--insecure"); !strings.Contains(got, "146 tests, 146 passed") {
		t.Errorf("with TLS: %s", got)
	}
	// Without TLS only the preface selects HTTP/2. So an invalid preface is a request of HTTP/1.1, and gets 400 before the close.
	if got := run("80"); !strings.Contains(got, "146 tests, 145 passed") || !strings.Contains(got, "Sends invalid connection preface") {
		t.Errorf("without TLS: %s", got)
	}
}

func TestSlowClientOfGo(t *testing.T) {
	testkit.Slow(t)
	s := newOpenSite(t)
	s.useClient(true, &tls.Config{InsecureSkipVerify: true})
	s.servePod(http.NewServeMux())
	wantEcho := func(path string, size int, wrap func(io.Reader) io.Reader) {
		if got := s.send("POST "+path, wrap(bytes.NewReader(content(size)))).want(200); got.body != string(content(size)) {
			t.Errorf("%s returned other bytes", path)
		}
	}
	var unread []*http.Response
	for range 8 {
		unread = append(unread, must(s.open("GET /file?size=2000000", nil)))
	}
	var uploads sync.WaitGroup
	for _, path := range strings.Fields(strings.Repeat("/stall ", stalledUploads) + "/release") {
		uploads.Go(func() { wantEcho(path, uploadSize, func(r io.Reader) io.Reader { return r }) })
	}
	uploads.Wait()
	for _, answer := range unread {
		var got bytes.Buffer
		io.CopyBuffer(struct{ io.Writer }{&got}, answer.Body, make([]byte, 4096))
		equal(t, "the late answer is whole", bytes.Equal(got.Bytes(), content(2_000_000)), true)
		answer.Body.Close()
	}
	wantEcho("/echo", 300_000, func(r io.Reader) io.Reader { return slowReader{r} })
	equal(t, "connections", s.dials.Load(), 1)
}

func TestSlowClientOfNghttp2(t *testing.T) {
	testkit.Slow(t)
	if _, err := exec.LookPath("nghttp"); err != nil {
		t.Fatal("this test needs nghttp and h2load; on Debian, install nghttp2-client")
	}
	s := newOpenSite(t)
	s.servePod(http.NewServeMux())
	base := "https://" + s.addrs["443"]
	upload := filepath.Join(t.TempDir(), "upload")
	wantContent := func(t *testing.T, size int, args ...string) {
		testkit.Must(t, os.WriteFile(upload, content(size), 0o600))
		equal(t, "the answer is whole", bytes.Equal(output(t, command(t, "nghttp", args...)), content(size)), true)
	}
	t.Run("tiny windows", func(t *testing.T) { wantContent(t, 100_000, "-w", "7", "-W", "7", base+"/file?size=100000") })
	t.Run("slow link", func(t *testing.T) {
		wantContent(t, 300_000, "--data", upload, "--padding", "100", "--expect-continue", "https://"+s.slowLink()+"/echo")
	})
	t.Run("stalled uploads", func(t *testing.T) {
		testkit.Must(t, os.WriteFile(upload, content(uploadSize), 0o600))
		args := []string{"--data", upload}
		for i := range stalledUploads {
			args = append(args, fmt.Sprint(base, "/stall?", i))
		}
		out := output(t, command(t, "nghttp", append(args, base+"/release")...))
		equal(t, "bytes of all answers", len(out), (stalledUploads+1)*uploadSize)
	})
	t.Run("many streams with large cookies", func(t *testing.T) {
		out := output(t, command(t, "h2load", "-n", "256", "-m", "128", "-H", "cookie: "+strings.Repeat("c", 24_000), base+"/file?size=1"))
		equal(t, "answers", string(regexp.MustCompile(`status codes: \d+ 2xx`).Find(out)), "status codes: 256 2xx")
	})
}

func TestSlowClientOfGRPC(t *testing.T) {
	testkit.Slow(t)
	s := newOpenSite(t)
	cmd := command(t, program(t, "grpc", "."), s.addrs["443"])
	cmd.Stderr = t.Output()
	start := must(cmd.StdinPipe())
	addresses := must(cmd.StdoutPipe())
	testkit.Must(t, cmd.Start())
	address, _ := bufio.NewReader(addresses).ReadString('\n')
	s.endpoints("web", netip.MustParseAddrPort(strings.TrimSpace(address)))
	start.Close()
	testkit.Must(t, cmd.Wait())
}

var chromium = flag.String("chromium", "", "the program that TestSlowClientOfChromium runs")

//go:embed testdata/slow.html
var slowPage []byte

func TestSlowClientOfChromium(t *testing.T) {
	testkit.Gate(t, "chromium")
	s := newOpenSite(t)
	mux := http.NewServeMux()
	result := make(chan string, 1)
	var before atomic.Uint64
	mux.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) { w.Write(slowPage) })
	mux.HandleFunc("/never", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	mux.HandleFunc("/start", func(http.ResponseWriter, *http.Request) {
		_, accepted, _ := s.proxy.clients.counts()
		before.Store(accepted)
	})
	mux.HandleFunc("/result", func(_ http.ResponseWriter, r *http.Request) {
		_, accepted, _ := s.proxy.clients.counts() // Chromium hides a lost connection by repeating requests
		result <- fmt.Sprintf("%s, %d new connections", r.FormValue("text"), accepted-before.Load())
	})
	s.servePod(mux)
	cmd := command(t, *chromium, "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--user-data-dir="+t.TempDir(),
		"--disable-background-networking", "--disable-component-update", "--no-proxy-server",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--ignore-certificate-errors",
		fmt.Sprintf("https://%s/page?stalled=%d", s.addrs["443"], stalledUploads))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var log bytes.Buffer
	cmd.Stderr = &log
	testkit.Must(t, cmd.Start())
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	select {
	case got := <-result:
		equal(t, "the page's result", got, "passed with h2, 0 new connections")
		cmd.Cancel()
		<-ended
	case err := <-ended:
		t.Errorf("the page sent no result: %v\n%s", err, &log)
	}
}
