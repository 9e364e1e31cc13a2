package httpserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"os"
	"strings"
	"testing"
	"time"
)

// startTLS serves HTTP/2 with this package if ctx is not nil, and else with net/http.
func startTLS(ctx context.Context, t *testing.T, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewUnstartedServer(handler)
	s.EnableHTTP2 = true
	s.Config.IdleTimeout = time.Minute
	if ctx != nil {
		ConfigureServer(ctx, s.Config, slog.New(slog.NewTextHandler(&peer{t: t}, nil)))
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// seen describes what a client gets for a request whose body is "abc" and then stays open.
func seen(t *testing.T, s *httptest.Server) string {
	var out strings.Builder
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
		fmt.Fprintln(&out, code, h)
		return nil
	}})
	body, upload := io.Pipe()
	defer upload.Close()
	go io.WriteString(upload, "abc")
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+"/a%2Fb?c=d", body)
	res, err := s.Client().Do(r)
	if err == nil {
		defer res.Body.Close()
		var data []byte
		data, err = io.ReadAll(res.Body)
		res.Header.Del("Date")
		res.Header.Del("Content-Length")
		fmt.Fprintln(&out, res.Proto, res.Status, res.Header, string(data), res.Trailer)
	}
	if err != nil {
		return "broken off"
	}
	return out.String()
}

func TestHandlersWorkAsWithNetHTTP(t *testing.T) {
	for name, c := range map[string]struct {
		want    string // a part of what both servers give
		handler http.HandlerFunc
	}{
		"no answer": {"200 OK", func(http.ResponseWriter, *http.Request) {}},
		"the request": {"/a%2Fb?c=d h2 true true", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, r.URL, r.TLS.NegotiatedProtocol, r.RemoteAddr != "", r.Context().Value(http.ServerContextKey) != nil, r.ContentLength)
		}},
		"a sniffed type": {"text/html", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") }},
		"no type after a flush": {"map[] <html>", func(w http.ResponseWriter, _ *http.Request) {
			w.(http.Flusher).Flush()
			io.WriteString(w, "<html>")
		}},
		"a late header": {"404 Not Found map[]", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			w.Header().Set("Late", "1")
		}},
		"an interim answer": {"102 map[A:[1]]", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("A", "1")
			w.Header().Set("Content-Length", "0")
			w.WriteHeader(http.StatusProcessing)
			w.WriteHeader(http.StatusCreated)
		}},
		"trailers": {"x map[A:[1] B:[2]]", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Trailer", "a")
			io.WriteString(w, "x")
			w.Header().Set("A", "1")
			w.Header().Set(http.TrailerPrefix+"B", "2")
		}},
		"an abort": {"broken off", func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, "x")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}},
		"a write deadline": {"broken off", func(w http.ResponseWriter, r *http.Request) {
			http.NewResponseController(w).SetWriteDeadline(time.Now())
			<-r.Context().Done()
		}},
		"a read deadline": {"abc true", func(w http.ResponseWriter, r *http.Request) {
			io.CopyN(w, r.Body, 3)
			http.NewResponseController(w).SetReadDeadline(time.Now())
			_, err := io.ReadAll(r.Body)
			fmt.Fprint(w, " ", errors.Is(err, os.ErrDeadlineExceeded))
		}},
		"a close interrupts a read": {"abc true", func(w http.ResponseWriter, r *http.Request) {
			io.CopyN(w, r.Body, 3)
			go r.Body.Close()
			_, err := io.ReadAll(r.Body)
			fmt.Fprint(w, " ", err != nil)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var library context.Context
			got := seen(t, startTLS(t.Context(), t, c.handler))
			want := seen(t, startTLS(library, t, c.handler))
			if got != want || !strings.Contains(got, c.want) {
				t.Errorf("got %q, and from net/http %q; both should have %q", got, want, c.want)
			}
		})
	}
}

func TestShutdownWaitsForRequestsUntilTheyAreCancelled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := startTLS(ctx, t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		io.WriteString(w, "the end")
	})
	res, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	s.Config.RegisterOnShutdown(cancel)
	if err := s.Config.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(res.Body); string(body) != "the end" || err != nil {
		t.Errorf("got %q, %v", body, err)
	}
}
