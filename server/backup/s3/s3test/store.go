package s3test

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/server/backup/s3"
)

// Path may be appended to a Store's endpoint, as for a store that shares its host with other services.
const Path = "/storage/v1/s3"

// modified is the time of all objects.
var modified = time.Date(2026, time.January, 2, 3, 4, 5, 0, time.UTC)

// Store has the bucket "bucket", for the access key "id" with the secret "secret".
type Store struct {
	Config s3.Config
	// Down makes every request fail.
	Down atomic.Bool
	// Full makes every upload fail.
	Full    atomic.Bool
	objects sync.Map
	uploads uploads
}

// New serves a store until the test ends.
func New(t testing.TB) *Store {
	s := &Store{uploads: uploads{byID: map[string]upload{}}}
	dir := t.TempDir()
	web := httptest.NewTLSServer(http.HandlerFunc(s.serve))
	t.Cleanup(web.Close)
	s.Config = s3.Config{Endpoint: web.URL, Region: "here", CAFile: filepath.Join(dir, "ca.pem"), CredentialsFile: filepath.Join(dir, "credentials")}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})
	if err := os.WriteFile(s.Config.CAFile, ca, 0o600); err != nil {
		t.Fatal(err)
	}
	credentials := []byte("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n")
	if err := os.WriteFile(s.Config.CredentialsFile, credentials, 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

// Put stores an object.
func (s *Store) Put(key, content string) { s.objects.Store(key, content) }

// Keys returns the keys of all objects, sorted.
func (s *Store) Keys() (keys []string) {
	for key := range s.objects.Range {
		keys = append(keys, key.(string))
	}
	slices.Sort(keys)
	return keys
}

func (s *Store) serve(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) { http.Error(w, "<Error><Code>"+code+"</Code></Error>", status) }
	body, err := io.ReadAll(r.Body)
	key, inBucket := strings.CutPrefix(strings.TrimPrefix(r.URL.Path, Path), "/bucket/")
	content, exists := s.objects.Load(key)
	switch {
	case s.Down.Load():
		refuse(http.StatusInternalServerError, "InternalError")
	case err != nil || !signed(r, body):
		refuse(http.StatusForbidden, "SignatureDoesNotMatch")
	case !inBucket:
		refuse(http.StatusNotFound, "NoSuchBucket")
	case r.ContentLength < 0:
		refuse(http.StatusLengthRequired, "MissingContentLength")
	case r.Method == http.MethodPut && s.Full.Load():
		refuse(http.StatusInsufficientStorage, "XMinioStorageFull")
	case r.URL.Query().Has("uploads"), r.URL.Query().Has("uploadId"):
		s.serveMultipart(w, r, key, body)
	case r.Method == http.MethodPut:
		s.Put(key, string(body))
		w.Header().Set("ETag", etag(body))
	case r.Method == http.MethodDelete:
		s.objects.Delete(key)
		w.WriteHeader(http.StatusNoContent)
	case r.FormValue("list-type") == "2":
		s.list(w, r.FormValue("prefix"), r.FormValue("delimiter"), r.FormValue("continuation-token"))
	case exists:
		http.ServeContent(w, r, "", modified, strings.NewReader(content.(string)))
	default:
		refuse(http.StatusNotFound, "NoSuchKey")
	}
}

func (s *Store) list(w io.Writer, prefix, delimiter, from string) {
	var entries []string // keys, and common prefixes
	for _, key := range s.Keys() {
		rest, matches := strings.CutPrefix(key, prefix)
		if dir, _, nested := strings.Cut(rest, delimiter); nested && delimiter != "" {
			key = prefix + dir + delimiter
		}
		if matches && key >= from {
			entries = append(entries, key)
		}
	}
	fmt.Fprint(w, `<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	for i, key := range slices.Compact(entries) {
		if i == 2 {
			fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", html.EscapeString(key))
			break
		}
		if delimiter != "" && strings.HasSuffix(key, delimiter) {
			fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", html.EscapeString(key))
		} else if content, ok := s.objects.Load(key); ok {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified></Contents>",
				html.EscapeString(key), len(content.(string)), modified.Format(time.RFC3339))
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func etag(content []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(content)) }

// payloadHash returns what stands for the body in a signature. A body may be unsigned only if a signed Content-MD5 matches it.
func payloadHash(r *http.Request, signedHeaders string, body []byte) string {
	const unsigned = "UNSIGNED-PAYLOAD"
	sum := md5.Sum(body)
	matchesMD5 := strings.Contains(signedHeaders, "content-md5") && r.Header.Get("Content-MD5") == base64.StdEncoding.EncodeToString(sum[:])
	if r.Header.Get("X-Amz-Content-Sha256") == unsigned && (matchesMD5 || len(body) == 0) {
		return unsigned
	}
	return fmt.Sprintf("%x", sha256.Sum256(body))
}

// signed verifies Signature Version 4 over the request as it arrived.
func signed(r *http.Request, body []byte) bool {
	var scope, names, signature string
	if _, err := fmt.Sscanf(strings.ReplaceAll(r.Header.Get("Authorization"), ",", " "),
		"AWS4-HMAC-SHA256 Credential=id/%s SignedHeaders=%s Signature=%s", &scope, &names, &signature); err != nil {
		return false
	}
	headers := r.Header.Clone()
	headers.Set("Host", r.Host)
	path, query, _ := strings.Cut(r.RequestURI, "?")
	canonical := fmt.Appendf(nil, "%s\n%s\n%s\n", r.Method, path, query)
	for name := range strings.SplitSeq(names, ";") {
		canonical = fmt.Appendf(canonical, "%s:%s\n", name, headers.Get(name))
	}
	canonical = fmt.Appendf(canonical, "\n%s\n%s", names, payloadHash(r, names, body))
	date := headers.Get("X-Amz-Date")
	key := []byte("AWS4secret")
	day, _, _ := strings.Cut(date, "T")
	for _, part := range []string{day, "here", "s3", "aws4_request", fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", date, scope, sha256.Sum256(canonical))} {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return signature == fmt.Sprintf("%x", key)
}
