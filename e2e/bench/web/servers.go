package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/e2e/harness"
)

const answerBytes = 1024

// servers are the backend and the three proxies. The proxies get one core; the backend and the clients get the others.
type servers struct {
	dir       string
	proxies   [3]server // Holt, HAProxy, nginx
	processes []*exec.Cmd
	cores     []string // that this process had at first
}

type server struct {
	addr string
	pid  int
}

func (s *servers) start(ctx context.Context) error {
	var allowed unix.CPUSet
	self, err := os.Executable()
	if err := errors.Join(err, unix.SchedGetaffinity(0, &allowed)); err != nil {
		return err
	}
	for core := 0; len(s.cores) < allowed.Count(); core++ {
		if allowed.IsSet(core) {
			s.cores = append(s.cores, fmt.Sprint(core))
		}
	}
	last := len(s.cores) - 1
	if err := pinSelf(s.cores[:max(last, 1)]); err != nil {
		return err
	}
	backend, err := s.launch(ctx, s.cores[0], func(addr string) ([]string, error) {
		return s.nginx("backend", fmt.Sprintf("server { listen %s backlog=4096; return 200 %s; }", addr, strings.Repeat("x", answerBytes)))
	})
	if err != nil {
		return err
	}
	for i, command := range []func(string) ([]string, error){
		func(addr string) ([]string, error) {
			quick := fmt.Sprint("-quick=", settings.Quick)
			return []string{self, "-serve", s.dir, quick, "-cpuprofile", *profile, addr, backend.addr}, nil
		},
		func(addr string) ([]string, error) { return s.haproxy(addr, backend.addr) },
		func(addr string) ([]string, error) { return s.nginx("proxy", s.nginxSites(addr, backend.addr)) },
	} {
		if s.proxies[i], err = s.launch(ctx, s.cores[last], command); err != nil {
			return err
		}
	}
	return nil
}

func pinSelf(cores []string) error {
	return exec.Command("taskset", "-apc", strings.Join(cores, ","), fmt.Sprint(os.Getpid())).Run()
}

// launch starts a server on a free port, and waits until it listens.
func (s *servers) launch(ctx context.Context, core string, command func(addr string) ([]string, error)) (server, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return server{}, err
	}
	addr := l.Addr().String()
	l.Close()
	args, err := command(addr)
	if err != nil {
		return server{}, err
	}
	if _, err := exec.LookPath(args[0]); err != nil {
		return server{}, fmt.Errorf("%w; make bench installs it", err)
	}
	cmd := exec.Command("taskset", append([]string{"-c", core}, args...)...)
	cmd.Stderr = os.Stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // no GOGC
	if err := cmd.Start(); err != nil {
		return server{}, err
	}
	s.processes = append(s.processes, cmd)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return server{addr, cmd.Process.Pid}, harness.Await(ctx, args[0]+" listens", func(context.Context) error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

func (s *servers) stop() {
	for _, cmd := range s.processes {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	}
	pinSelf(s.cores)
}

func (s *servers) nginx(name, blocks string) ([]string, error) {
	file := filepath.Join(s.dir, name+".conf")
	return []string{"nginx", "-p", s.dir, "-e", "stderr", "-c", file}, os.WriteFile(file, fmt.Appendf(nil, `
error_log stderr error; daemon off; master_process off; pid %s.pid;
events { worker_connections 1000; }
http {
	access_log off; keepalive_requests 100000000; server_names_hash_max_size 65536; server_names_hash_bucket_size 128;
	%s
}`, name, blocks), 0o600)
}

// The peers send the backend the same headers as Holt does.
func (s *servers) nginxSites(addr, backend string) string {
	config := []byte(`
	ssl_protocols TLSv1.3; proxy_http_version 1.1;
	ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;
	proxy_set_header Connection "";
	proxy_set_header Host $http_host;
	proxy_set_header Forwarded 'for=$remote_addr;host="$http_host";proto=$scheme';
	proxy_set_header X-Forwarded-For $remote_addr;
	proxy_set_header X-Forwarded-Host $http_host;
	proxy_set_header X-Forwarded-Port $server_port;
	proxy_set_header X-Forwarded-Proto $scheme;
	proxy_set_header X-Real-IP $remote_addr;
	proxy_set_header X-Request-ID $request_id;`)
	for site := range sites {
		config = fmt.Appendf(config, `
	upstream site%[1]d { server %[2]s; keepalive 128; keepalive_requests 100000000; }
	server { listen %[3]s ssl http2; server_name %[4]s; ssl_certificate %[5]s; ssl_certificate_key %[5]s; location / { proxy_pass http://site%[1]d; } }`,
			site, backend, addr, hostName(site), pemFile(s.dir, site))
	}
	return string(config)
}

func (s *servers) haproxy(addr, backend string) ([]string, error) {
	config := fmt.Appendf(nil, `
global
	nbthread 1
	maxconn 1000
	ssl-default-bind-ciphersuites TLS_AES_128_GCM_SHA256
defaults
	mode http
	timeout connect 5s
	timeout client 60s
	timeout server 60s
	http-reuse always
frontend sites
	bind %s ssl crt %s/certs alpn h2,http/1.1
	option forwardfor
	http-request set-header Forwarded 'for=%%[src];host="%%[req.hdr(host)]";proto=https'
	http-request set-header X-Forwarded-Host %%[req.hdr(host)]
	http-request set-header X-Forwarded-Port %%[dst_port]
	http-request set-header X-Forwarded-Proto https
	http-request set-header X-Real-IP %%[src]
	http-request set-header X-Request-ID %%[uuid]
	use_backend %%[req.hdr(host),host_only]
`, addr, s.dir)
	for site := range sites {
		config = fmt.Appendf(config, "backend %s\n\tserver pod %s\n", hostName(site), backend)
	}
	file := filepath.Join(s.dir, "haproxy.cfg")
	return []string{"haproxy", "-db", "-f", file}, os.WriteFile(file, config, 0o600)
}
