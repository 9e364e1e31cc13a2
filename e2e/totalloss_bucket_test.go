package e2e

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
)

// backupBucket is a MinIO that lasts until the test ends.
type backupBucket struct {
	*harness.MinIO
	// files is the location of --backup-to.
	files location.Location
}

func newBackupBucket(t *testing.T) *backupBucket {
	minio, err := harness.StartMinIO(t.Context(), t.TempDir())
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, minio.Stop()) })
	b := &backupBucket{MinIO: minio}
	b.files, err = location.Open(s3.Config{Endpoint: b.Endpoint(), CredentialsFile: b.credentialsFile()}, b.Location())
	testkit.Must(t, err)
	return b
}

func (b *backupBucket) credentialsFile() string { return b.ServerFlags()["s3-credentials-file"] }

// localize replaces the manual's examples of an endpoint and a credentials file.
func (b *backupBucket) localize(text string) string {
	return strings.NewReplacer("https://s3.example.com", b.Endpoint(), "/etc/holt/s3-credentials", b.credentialsFile()).Replace(text)
}

// flagsOf turns a holt install of the manual into flags for the servers of a local cluster.
func (b *backupBucket) flagsOf(t *testing.T, command string) map[string]string {
	t.Helper()
	arguments, isInstall := strings.CutPrefix(b.localize(command), "holt install ")
	words := strings.Fields(arguments)
	if !isInstall || len(words)%2 != 0 {
		t.Fatalf("want holt install with a value for each flag, got %q", command)
	}
	flags := map[string]string{}
	for i := 0; i < len(words); i += 2 {
		flags[strings.TrimPrefix(words[i], "--")] = words[i+1]
	}
	return flags
}

// contains reports whether any file in the location contains the text.
func (b *backupBucket) contains(t *testing.T, text []byte) bool {
	files, err := b.files.List(t.Context())
	testkit.Must(t, err)
	for _, file := range files {
		content, err := b.files.Read(t.Context(), file.Key, file.Size)
		testkit.Must(t, err)
		if bytes.Contains(content, text) {
			return true
		}
	}
	return false
}

// bucketLink is a proxy in front of a bucket, with which a test holds up a restore.
type bucketLink struct {
	endpoint string
	// cut breaks the connection of each request.
	cut atomic.Bool
	// stall leaves large downloads from the backups of volumes unanswered until their client is gone. stalled counts them.
	stall   atomic.Bool
	stalled atomic.Int32
}

func (b *backupBucket) newLink(t *testing.T) *bucketLink {
	const largeDownload = 1 << 20
	link := &bucketLink{}
	target, err := url.Parse(b.Endpoint())
	testkit.Must(t, err)
	transport := &http.Transport{DisableCompression: true}
	proxy := &httputil.ReverseProxy{
		Transport: transport,
		ErrorLog:  log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // it is part of the signature
		},
		ModifyResponse: func(r *http.Response) error {
			isVolumeData := r.Request.Method == http.MethodGet && strings.Contains(r.Request.URL.Path, "/_volumes/")
			if !link.stall.Load() || !isVolumeData || r.ContentLength < largeDownload {
				return nil
			}
			link.stalled.Add(1)
			<-r.Request.Context().Done()
			return context.Cause(r.Request.Context())
		},
	}
	listener, err := net.Listen("tcp", netip.AddrPortFrom(b.Address, 0).String())
	testkit.Must(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if link.cut.Load() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	})}}
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections() // a killed host leaves its connections open
		server.Close()
		transport.CloseIdleConnections()
	})
	link.endpoint = server.URL
	return link
}
