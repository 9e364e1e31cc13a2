package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/forward"
)

func TestTheClientRepeatsOnlyARestoreThatChangedNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	// The file is larger than HTTP/2's window, so a server that reads nothing keeps the upload from its end.
	if err := os.WriteFile(path, save(t, heavy(t, 3, rand.NewChaCha8([32]byte{})), encryption.Ring{}), 0o600); err != nil {
		t.Fatal(err)
	}
	const (
		brokenDuring = 0 // the request ends without an answer during the upload
		brokenAfter  = 1 // the request ends without an answer after the upload
	)
	for _, answers := range [][]int{{503, 503, 503, 200}, {504}, {409}, {503, brokenAfter}, {brokenDuring, 409, 200}, slices.Repeat([]int{503}, 10)} {
		var asked, told atomic.Int32
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			code := answers[min(int(asked.Add(1)), len(answers))-1]
			if code == brokenDuring {
				_, _ = io.CopyN(io.Discard, r.Body, 1) // the answer is the same
				panic(http.ErrAbortHandler)
			}
			_, _ = io.Copy(io.Discard, r.Body)
			if code == brokenAfter {
				panic(http.ErrAbortHandler)
			}
			admin.WriteStatus(w, code, "")
		}))
		server.EnableHTTP2 = true
		server.StartTLS()
		api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
		if err != nil {
			t.Fatal(err)
		}
		c := backup.NewClient(api)
		c.Repeating = func(cause error) {
			told.Add(1)
			if strings.Contains(cause.Error(), "may have made the change") {
				t.Errorf("the restore begins again after %v", cause)
			}
		}
		_, err = c.Restore(t.Context(), path, encryption.Ring{})
		if int(asked.Load()) != len(answers) || int(told.Load()) < len(answers)-1 || (err == nil) != slices.Contains(answers, 200) {
			t.Errorf("with the answers %v: %d requests, %d notices, %v", answers, asked.Load(), told.Load(), err)
		}
		saysHowToCheck := err != nil && strings.Contains(err.Error(), "either all of the backup or none")
		if saysHowToCheck != slices.Contains(answers, brokenAfter) {
			t.Errorf("with the answers %v, only a lost answer needs a check, but the error is %v", answers, err)
		}
		for _, advice := range []string{"Wait a minute", "undoes any changes made in between"} {
			if saysHowToCheck && !strings.Contains(err.Error(), advice) {
				t.Errorf("the error after a lost answer does not say %q: %v", advice, err)
			}
		}
		api.Close()
		server.Close()
	}
}

// pipes is a listener in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error {
	close(p)
	return nil
}
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	p <- far
	return near, nil
}

// leadership reports that this server leads, or else that s2 does.
type leadership bool

func (l leadership) Leader() (name, address string, self bool) { return "s2", "s2", bool(l) }

func (leadership) LeaderOverdue(time.Time) error { return nil }

// post restores the body through a Handler and HTTP/2, and returns the status. If leader is nil, this server leads.
func post(t *testing.T, c *cluster, leader http.RoundTripper, body io.Reader) int {
	t.Helper()
	h := &backup.Handler{Restorer: restorer(t, c, encryption.Ring{}, nil), Log: slog.New(slog.DiscardHandler)}
	forwarder := &forward.Forwarder{Leadership: leadership(leader == nil), Transport: leader, Log: h.Log}
	call := forward.Call{Route: routes.All.Find(http.MethodPost, holtapi.PathSnapshotRestore), Handler: forward.Plain(http.HandlerFunc(h.Restore))}
	restore := func(w http.ResponseWriter, r *http.Request) { forwarder.Serve(w, r, call) }
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	listener := make(pipes)
	server := &http.Server{Handler: http.HandlerFunc(restore), Protocols: &protocols}
	go func() { _ = server.Serve(listener) }() // until Close
	defer server.Close()
	resp, err := (&http.Client{Transport: &http.Transport{DialContext: listener.dial, Protocols: &protocols}}).Post("http://s1", "", body)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestOnlyTheClientsSilenceEndsAnUpload(t *testing.T) {
	file := save(t, heavy(t, 12, rand.NewChaCha8([32]byte{})), encryption.Ring{})
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.each = func() { time.Sleep(20 * time.Second) }
		if code := post(t, c, nil, bytes.NewReader(file)); code != http.StatusOK || c.View().Len() != 12 {
			t.Errorf("slow servers answer %d, and have %d objects", code, c.View().Len())
		}
		c = newCluster(t, "mine")
		silent, w := io.Pipe()
		time.AfterFunc(time.Hour, func() { w.Close() })
		began := time.Now()
		code := post(t, c, nil, struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(file[:10<<20]), silent), silent})
		if code == http.StatusOK || time.Since(began) >= time.Hour || c.names() != "mine " || c.View().Staged() != "" {
			t.Errorf("a silent client gets %d after %s, and leaves %s, staged %q", code, time.Since(began), c.names(), c.View().Staged())
		}
	})
}

// lostLeader is a transport that fails in the middle of an upload, and keeps the rest of the body.
type lostLeader struct{ rest io.Reader }

func (l *lostLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	l.rest = r.Body
	_, err := io.CopyN(io.Discard, r.Body, 3<<20)
	return nil, errors.Join(err, net.ErrClosed)
}

func TestATransportMayReadAForwardedUploadAfterTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &lostLeader{}
		code := post(t, newCluster(t), leader, bytes.NewReader(make([]byte, 8<<20)))
		synctest.Wait()
		if _, err := io.Copy(io.Discard, leader.rest); code != http.StatusServiceUnavailable || err == nil {
			t.Errorf("the answer is %d, and the rest of the body ends with %v", code, err)
		}
	})
}
