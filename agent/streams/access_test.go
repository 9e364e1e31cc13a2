package streams_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

// ask sends a GET to a handler whose tokens are the names of their rights. The token "server" stands for a server's certificate.
func ask(logDir, token, path string) *httptest.ResponseRecorder {
	handler := streams.Handler(streams.Config{
		LogDir: logDir, Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		Allow: func(*http.Request) bool { return token == "server" },
		AuthorizeToken: func(_ context.Context, token, subresource string) error {
			if token != subresource && token != "all" {
				return apierrors.NewForbidden(corev1.Resource("nodes"), "n", errors.New("needs nodes/"+subresource))
			}
			return nil
		},
	}, &container{}, slog.New(slog.DiscardHandler))
	request := httptest.NewRequest(http.MethodGet, path, nil)
	answer := httptest.NewRecorder()
	request.Header.Set("Authorization", "Bearer "+token)
	handler.ServeHTTP(answer, request)
	return answer
}

func TestEachRightOpensItsOwnPaths(t *testing.T) {
	for path, open := range map[string]string{
		"/healthz": "healthz proxy all", "/configz": "configz proxy all", "/pods": "pods proxy all", "/runningpods/": "pods proxy all",
		"/metrics": "metrics all", "/podlogs/read": "", "/logs/": "", "/logs/pods/": "", "/containerLogs/a/b/c": "", "/exec/a/b/c": "", "/pods/../logs/": "",
	} {
		var got []string
		for _, token := range []string{"healthz", "configz", "pods", "metrics", "log", "proxy", "all"} {
			if code := ask(t.TempDir(), token, path).Code; code == http.StatusOK {
				got = append(got, token)
			} else if code != http.StatusForbidden {
				t.Errorf("%s with %s: %d", path, token, code)
			}
		}
		if strings.Join(got, " ") != open {
			t.Errorf("%s is open to %v, want %q", path, got, open)
		}
		if anonymous := ask(t.TempDir(), "", path).Code == http.StatusOK; anonymous != (path == "/healthz") {
			t.Errorf("%s is open without a token: %t", path, anonymous)
		}
	}
	if refusal := ask("", "metrics", "/pods").Body.String(); !strings.Contains(refusal, "needs nodes/pods") {
		t.Errorf("the refusal does not name the narrowest right: %s", refusal)
	}
}

func TestOnlyAServerStartsBackupsAndRestores(t *testing.T) {
	for _, path := range []string{volumebackup.BackupPath, volumebackup.RestorePath} {
		for isServer, want := range map[bool]int{true: http.StatusOK, false: http.StatusForbidden} {
			started := false
			handler := streams.Handler(streams.Config{
				Allow:          func(*http.Request) bool { return isServer },
				AuthorizeToken: func(context.Context, string, string) error { return nil },
				Backups: func(http.ResponseWriter, *http.Request) error {
					started = true
					return nil
				},
			}, &container{}, slog.New(slog.DiscardHandler))
			request := httptest.NewRequest(http.MethodPost, path, nil)
			request.Header.Set("Authorization", "Bearer all")
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, request)
			if answer.Code != want || started != isServer {
				t.Errorf("%s from a server (%t): got %d, and the job has started: %t", path, isServer, answer.Code, started)
			}
		}
	}
}

func TestTheLogFolderHasOnlyTheLogsOfPods(t *testing.T) {
	outside := t.TempDir()
	dir := filepath.Join(outside, "logs")
	main := filepath.Join(dir, "default_web_uid", "main")
	testkit.Must(t, os.MkdirAll(main, 0o755))
	testkit.Must(t, errors.Join(os.WriteFile(filepath.Join(outside, "secret"), []byte("hidden"), 0o600),
		os.WriteFile(filepath.Join(main, "0.log.1"), []byte("<html>hello"), 0o600), unix.Mkfifo(filepath.Join(main, "pipe"), 0o600),
		os.Symlink(filepath.Join(outside, "secret"), filepath.Join(main, "link")), os.Symlink(outside, filepath.Join(dir, "up"))))
	const folder = "/logs/pods/default_web_uid/main/"
	for path, want := range map[string]string{"/logs/": `"pods/"`, "/logs/pods/": `"default_web_uid/"`, folder: `"0.log.1"`} {
		if got := ask(dir, "server", path); got.Code != http.StatusOK || !strings.Contains(got.Body.String(), want) {
			t.Errorf("%s: %d %s", path, got.Code, got.Body)
		}
	}
	if got := ask(dir, "server", folder+"0.log.1"); got.Body.String() != "<html>hello" ||
		!strings.HasPrefix(got.Header().Get("Content-Type"), "text/plain") {
		t.Errorf("a log: %v %s", got.Header(), got.Body)
	}
	for _, path := range []string{folder + "link", folder + "pipe", "/logs/pods/up/", "/logs/pods/up/logs/default_web_uid/",
		"/logs/pods/..%2Fsecret", "/logs/secret", "/logs/?query=holt"} {
		if got := ask(dir, "server", path); got.Code/100 != 4 {
			t.Errorf("%s: %d %s", path, got.Code, got.Body)
		}
	}
}
